// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package wan finds the servers of other datacenters, and keeps a relay to each datacenter.
//
// Every server greets all WAN ports that it knows of, every few seconds. A greeting has the caller's address, and the response
// lists the servers that respond to the callee. Both are only hints: an address receives requests once it has itself responded
// for a datacenter, with a server's certificate of that datacenter if TLS is in use (protocol.go).
//
// Nothing is stored or replicated. After a restart, a server relies on its seeds and on the greetings of the others.
package wan

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// greetInterval separates two rounds of greetings. A new address shortens it to minInterval.
	greetInterval = 5 * time.Second
	minInterval   = 200 * time.Millisecond
	greetTimeout  = 5 * time.Second
	// hintLifetime is how long an address is tried after it was last mentioned.
	hintLifetime = time.Minute
	// serverLifetime is how long the last servers of a datacenter are tried after their last response. It is Consul's default.
	serverLifetime = 72 * time.Hour
	// maxServers limits the addresses that other servers can add.
	maxServers = 512
)

// Config configures a server's WAN port.
type Config struct {
	// Address is the host:port to listen on, and Advertise the IP address and port at which other datacenters reach it.
	Address, Advertise string
	// Lookup returns the IP addresses and ports of some WAN ports. The result may be partial if there is an error.
	Lookup func(context.Context) ([]string, error)
	// Key is the gossip key, which all servers must share. It may be empty.
	Key []byte
	// Security is nil without TLS.
	Security Security
}

// Security authenticates the servers of all datacenters.
type Security interface {
	// WANServer configures a listener that admits only servers.
	WANServer() *tls.Config
	// WANDial configures one connection. Its VerifyConnection accepts only servers of the datacenter, or of any if that is empty.
	WANDial(datacenter string) *tls.Config
}

// Node is what a Pool needs from its server.
type Node struct {
	Datacenter string
	Dial       func(ctx context.Context, address string) (net.Conn, error)
	NewRelay   func(datacenter string, servers func() []string, transport http.RoundTripper) *relay.Relay
	Logger     hclog.Logger
}

// A Pool is one server's knowledge of the other datacenters. It is safe for concurrent use.
type Pool struct {
	cfg       Config
	node      Node
	greetings *transport
	wake      chan struct{} // to Run, for a new address; depth 1; never closed

	mu struct {
		sync.Mutex
		peers      map[string]*peer        // by the address that is dialed
		relays     map[string]*relay.Relay // by datacenter; replaced, and never changed
		unresolved bool                    // the last lookup failed, or found nothing
	}
}

// A peer is an address that may be a WAN port.
type peer struct {
	// verified is what it last responded as, or zero. hinted is its datacenter according to others, or empty.
	verified             server
	hinted               string
	mentioned, responded time.Time
	err                  error // of the last greeting
}

func (p *peer) responds() bool { return p.verified != server{} && p.err == nil }

// New returns a Pool that knows no datacenter until Run is called.
func New(cfg Config, node Node) *Pool {
	node.Datacenter = strings.ToLower(cmp.Or(node.Datacenter, "dc1"))
	p := &Pool{cfg: cfg, node: node, wake: make(chan struct{}, 1)}
	p.greetings = p.newTransport("")
	p.mu.peers = map[string]*peer{}
	return p
}

// Run greets the other servers until ctx is done.
func (p *Pool) Run(ctx context.Context) {
	defer p.greetings.CloseIdleConnections()
	for ctx.Err() == nil {
		p.round(ctx, time.Now())
		retry.Sleep(ctx, minInterval)
		retry.SleepOrWake(ctx, greetInterval-minInterval, p.wake)
	}
}

// round greets every known address once.
func (p *Pool) round(ctx context.Context, now time.Time) {
	p.addSeeds(ctx, now)
	var wg sync.WaitGroup
	for _, address := range p.prune(now) {
		wg.Go(func() {
			response, err := p.greet(ctx, address)
			if ctx.Err() == nil {
				p.record(address, response, err, now)
			}
		})
	}
	wg.Wait()
}

func (p *Pool) addSeeds(ctx context.Context, now time.Time) {
	seeds, err := p.cfg.Lookup(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && !p.mu.unresolved && ctx.Err() == nil {
		p.node.Logger.Warn("some entries of retry_join_wan could not be resolved", "error", err)
	}
	p.mu.unresolved = err != nil || len(seeds) == 0
	for _, address := range seeds {
		p.mentionLocked(server{Address: address}, now)
	}
}

// hint adds the servers that another one has named.
func (p *Pool) hint(now time.Time, servers ...server) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range servers {
		if s.valid() && (len(p.mu.peers) < maxServers || p.mu.peers[s.Address] != nil) {
			p.mentionLocked(s, now)
		}
	}
}

func (p *Pool) mentionLocked(s server, now time.Time) {
	if s.Address == p.cfg.Advertise {
		return
	}
	known := p.mu.peers[s.Address]
	if known == nil {
		known = &peer{}
		p.mu.peers[s.Address] = known
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
	known.hinted = cmp.Or(s.Datacenter, known.hinted)
	known.mentioned = now
}

// prune forgets the addresses that are no longer worth trying, and returns the others.
func (p *Pool) prune(now time.Time) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	reached := p.reachedLocked()
	maps.DeleteFunc(p.mu.peers, func(_ string, one *peer) bool {
		needed := !reached[one.verified.Datacenter] && now.Sub(one.responded) < serverLifetime
		return !one.responds() && !needed && now.Sub(one.mentioned) >= hintLifetime
	})
	p.updateRelaysLocked()
	return slices.Collect(maps.Keys(p.mu.peers))
}

// reachedLocked returns the server's own datacenter, and those in which a server responds.
func (p *Pool) reachedLocked() map[string]bool {
	reached := map[string]bool{p.node.Datacenter: true}
	for _, one := range p.mu.peers {
		if one.responds() {
			reached[one.verified.Datacenter] = true
		}
	}
	return reached
}

// record applies the result of a greeting.
func (p *Pool) record(address string, response greeting, err error, now time.Time) {
	p.hint(now, response.Others...)
	p.mu.Lock()
	defer p.mu.Unlock()
	one := p.mu.peers[address] // only the next round removes it
	switch {
	case err != nil && one.err == nil:
		p.node.Logger.Warn("cannot join a WAN port", "address", address, "error", err)
	case err == nil && !one.responds():
		p.node.Logger.Info("joined a WAN port", "address", address, "datacenter", response.Self.Datacenter)
	}
	one.err = err
	if err != nil {
		return
	}
	one.responded = now
	if one.verified != response.Self {
		one.verified = response.Self
		p.updateRelaysLocked()
	}
}

func (p *Pool) updateRelaysLocked() {
	next := map[string]*relay.Relay{}
	for _, one := range p.mu.peers {
		name := one.verified.Datacenter
		if name == "" || name == p.node.Datacenter || next[name] != nil {
			continue
		}
		next[name] = p.mu.relays[name]
		if next[name] == nil {
			next[name] = p.node.NewRelay(name, func() []string { return p.addressesOf(name) }, p.newTransport(name))
		}
	}
	p.mu.relays = next
}

// Relays returns the relay of each other datacenter, by lowercase name. The caller must not change the map.
func (p *Pool) Relays() map[string]*relay.Relay {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.relays
}

// addressesOf returns the servers of a datacenter that respond. If none does, it returns those that did, because one may
// return before the next round.
func (p *Pool) addressesOf(datacenter string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	reached := p.reachedLocked()[datacenter]
	var all []string
	for address, one := range p.mu.peers {
		if one.verified.Datacenter == datacenter && (one.responds() || !reached) {
			all = append(all, address)
		}
	}
	slices.Sort(all)
	return all
}

// responding returns the servers that have responded to their last greeting, with the addresses that they advertise.
func (p *Pool) responding() (all []server) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, one := range p.mu.peers {
		if one.responds() && !slices.Contains(all, one.verified) {
			all = append(all, one.verified)
		}
	}
	return all
}

// Problems reports each datacenter in which no server responds, and the first seed whose datacenter is unknown for that reason.
func (p *Pool) Problems() (found []api.Problem) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.unresolved {
		found = append(found, api.Problem{
			Kind: string(health.Other), What: "retry_join_wan cannot be resolved", Why: "an entry results in no address", Next: "See the log, and correct or remove the entry",
		})
	}
	skipped := p.reachedLocked()
	for _, address := range slices.Sorted(maps.Keys(p.mu.peers)) {
		one := p.mu.peers[address]
		name := cmp.Or(one.verified.Datacenter, one.hinted)
		if one.err == nil || skipped[name] {
			continue
		}
		skipped[name] = true
		what := "the datacenter " + name + " cannot be reached"
		if name == "" {
			what = "an address of retry_join_wan cannot be joined"
		}
		found = append(found, api.Problem{
			Kind: string(health.Other), What: what, Why: address + ": " + one.err.Error(),
			Next: "Check that this TCP port is open, and that the server there runs Holdfast with retry_join_wan, the same CA and the same gossip key",
		})
	}
	return found
}
