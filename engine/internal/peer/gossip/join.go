// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/serf/serf"
)

const (
	// settleProbes is SettleTime in probe intervals. It exceeds the 30 intervals between two full state exchanges.
	settleProbes = 45
	// maxAwaited is how many remembered members are contacted per round. Any member that responds knows the others.
	maxAwaited = 16
	// maxDials bounds the concurrent connections of reachable.
	maxDials = 32
)

var errLeft = errors.New("this node has left the cluster")

// SettleTime is how long a live node may take to become a member of a pool that has just started.
func (p *Pool) SettleTime() time.Duration { return settleProbes * p.cfg.Probe }

// awaited returns the members from before the start that the pool has not heard of yet. Servers that restart together find each other
// first, and client nodes that did not notice the restart have no reason to join again.
func (p *Pool) awaited() []Seed {
	if time.Since(p.started) > p.SettleTime() {
		return nil
	}
	return p.missing(slices.Clone(p.savedSeeds()))
}

func sample(seeds []Seed, n int) []Seed {
	rand.Shuffle(len(seeds), func(i, j int) { seeds[i], seeds[j] = seeds[j], seeds[i] })
	return seeds[:min(n, len(seeds))]
}

// reachable returns the distinct seeds that accept a connection. serf joins one seed at a time, so each dead one would delay the rest.
func (p *Pool) reachable(ctx context.Context, seeds []Seed) []Seed {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxDials) // one per dial; never closed
	found := make([]Seed, len(seeds))
	for i, s := range seeds {
		if slices.Index(seeds, s) < i {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, 2*dialTime)
			defer cancel()
			conn, err := p.cfg.Dial(ctx, s.Name, s.Address)
			if err != nil {
				p.log.Debug("cannot reach a seed", "seed", s, "error", err)
				return
			}
			_ = conn.Close() // nothing was sent
			found[i] = s
		})
	}
	wg.Wait()
	return slices.DeleteFunc(found, func(s Seed) bool { return s == Seed{} })
}

// seeds returns the nodes to contact. Some addresses of the saved members are included only while no other member is alive.
// Any node of the cluster is accepted there, because the members may have swapped them.
func (p *Pool) seeds(ctx context.Context, remembered []Seed) []Seed {
	var seeds []Seed
	if p.cfg.Seeds != nil {
		seeds = slices.Clone(p.cfg.Seeds(ctx))
	}
	if !slices.ContainsFunc(p.Members(), func(m Member) bool { return m.Name != p.cfg.Node && m.Status == Alive }) {
		for _, s := range sample(slices.Clone(remembered), maxAwaited) {
			seeds = append(seeds, Seed{Address: s.Address})
		}
	}
	return slices.DeleteFunc(seeds, func(s Seed) bool { return s.Address == p.cfg.Address })
}

// randomMembers returns up to two random live members. A node exchanges its full state with them during its first half minute,
// because broadcasts can be lost when many nodes join concurrently.
func (p *Pool) randomMembers() (seeds []Seed) {
	members := p.Members()
	for _, i := range rand.Perm(len(members)) {
		if m := members[i]; m.Status == Alive && m.Name != p.cfg.Node && len(seeds) < 2 {
			seeds = append(seeds, Seed{m.Name, m.Address})
		}
	}
	return seeds
}

// A nodeSet is a set of nodes, which are recognized by name or by address.
type nodeSet struct{ names, addresses map[string]bool }

func newNodeSet() nodeSet { return nodeSet{map[string]bool{}, map[string]bool{}} }

func (n nodeSet) add(s Seed) {
	n.names[s.Name] = true
	n.addresses[s.Address] = true
}

func (n nodeSet) has(s Seed) bool { return n.addresses[s.Address] || s.Name != "" && n.names[s.Name] }

// missing returns the seeds that are not known members. Serf itself reconnects to failed members.
func (p *Pool) missing(seeds []Seed) []Seed {
	if len(seeds) == 0 {
		return seeds
	}
	members := newNodeSet()
	for _, m := range p.Members() {
		members.add(Seed{m.Name, m.Address})
	}
	return slices.DeleteFunc(seeds, members.has)
}

// join exchanges the full state with the seeds, and returns how many responded.
//
// Serf either delivers all events of the seeds that this node lacks, or skips them for good, even if their broadcast is still
// on its way. They are skipped only if a seed is new to this node, because its events may be from before this node's start.
func (p *Pool) join(seeds []Seed) (int, error) {
	var names []string
	for _, s := range seeds {
		names = append(names, s.String())
	}
	p.joining <- struct{}{}
	defer func() { <-p.joining }()
	if p.left.Load() {
		return 0, errLeft
	}
	skipEvents := slices.ContainsFunc(seeds, func(s Seed) bool { return !p.met.has(s) })
	n, err := p.serf.Load().Join(names, skipEvents)
	if skipEvents && n > 0 {
		p.noteMet(seeds, n)
	}
	return n, err
}

// noteMet records the seeds and the live members after a join that has skipped past events. It assumes that they all had the
// same ones, as the members of one pool do. It starts a new set, so that the set does not grow as nodes are replaced.
func (p *Pool) noteMet(seeds []Seed, responded int) {
	p.met = newNodeSet()
	for _, m := range p.serf.Load().Members() { // Pool.Members lags behind the join
		if m.Status == serf.StatusAlive {
			p.met.add(Seed{m.Name, memberAddress(&m)})
		}
	}
	if responded >= len(seeds) { // an estimate: serf counts resolved addresses, and does not say which ones failed
		for _, s := range seeds { // a seed may be another address of a member
			p.met.add(s)
		}
	}
}

// Join contacts the seeds and returns how many responded. It returns an error if none did.
func (p *Pool) Join(seeds []Seed) (int, error) {
	if p.serf.Load() == nil {
		return 0, p.notReady()
	}
	n, err := p.join(seeds)
	if err == nil || p.invite == nil {
		return n, err
	}
	for _, s := range seeds {
		if p.invite(s.Address) {
			n++
		}
	}
	if n == 0 {
		return 0, err
	}
	return n, nil
}

// SetInviter makes Join call invite for seeds that do not gossip. invite reports whether the node there will join the cluster
// by other means. SetInviter must not be called concurrently with Join.
func (p *Pool) SetInviter(invite func(address string) bool) { p.invite = invite }
