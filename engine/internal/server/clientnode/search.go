// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A node looks for its servers at the configured and the remembered addresses together, at its start and whenever it has lost
// them. It stays with its cluster while any server of that cluster responds. Otherwise it follows the cluster at a configured
// address, or the one that has the names and addresses of most of its servers, as after all of them were rebuilt from a backup.
// That cannot be undone, so a short outage is not enough. A running node restarts for it, because its views, tokens and gossip all
// belong to the former cluster.

// errSecondCluster is the response of a server that has stopped serving a second cluster. That cluster will not return.
var errSecondCluster = errors.New(contract.SecondClusterReason)

// abandoned stands for the cluster of such a server. It is not an ID.
const abandoned = "abandoned"

const (
	// seedPatience is how long a seed has to respond before the next one is tried too, so that dead machines do not delay a start.
	seedPatience = 250 * time.Millisecond
	// searchTimeout limits one round of the search, and maxSearchPause is the longest pause between two.
	searchTimeout  = 10 * time.Second
	maxSearchPause = 5 * time.Second
	// absenceLimit is how long the node's servers must be absent before it follows another cluster, unless that has taken the
	// addresses of most of them. It exceeds a restart of a server.
	absenceLimit = 30 * time.Second
	// namesakeLimit is how long they must be absent before it follows a cluster at no configured address, so that a failed lookup
	// of those is repeated first. It is short because the new servers call themselves healthy meanwhile.
	namesakeLimit = 2 * maxSearchPause
)

// configured returns the addresses at which the node accepts any cluster that matches its configuration: those of retry_join, and
// the one that an operator had it join. Without either, they are the servers, or else the members, from before its restart.
func (c *Client) configured(ctx context.Context) []string {
	all := frontend.JoinAddresses(ctx, c.cfg.Gossip)
	if joined := c.joined.Load(); joined != nil {
		all = append([]string{*joined}, all...)
	}
	switch {
	case len(all) > 0 || !c.cfg.Gossip.AwaitJoin:
		return all
	case len(c.known.Servers) > 0 && len(c.remembered()) > 0: // a node that has left remembers no members
		return c.known.Servers
	}
	return c.remembered()
}

// seeds returns all addresses at which the node looks for servers.
func (c *Client) seeds(ctx context.Context) []string { return c.withKnownServers(c.configured(ctx)) }

// withKnownServers adds the servers that the node knows, or else remembers, to the configured addresses.
func (c *Client) withKnownServers(configured []string) []string {
	known := c.servers.List()
	if len(known) == 0 && (c.known.ID == c.front.Mux().ClusterID() || c.replaced.Load()) {
		known = c.known.Servers
	}
	all := slices.Clone(configured)
	for _, address := range known {
		if !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// knownNames returns the names of the known servers by address. Until gossip shows one, the remembered name counts.
func (c *Client) knownNames() map[string]string {
	names := map[string]string{}
	for _, address := range c.withKnownServers(nil) {
		if name := cmp.Or(c.servers.Names()[address], c.known.Names[address]); name != "" {
			names[address] = name
		}
	}
	return names
}

// run identifies the cluster, joins its gossip, and tracks its servers until the node stops.
func (c *Client) run() {
	logged, digits := "", regexp.MustCompile(`\d`)
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, maxSearchPause) {
		seed, configured, err := c.identifyCluster()
		if err == nil {
			c.access.beginAttempt()
			isConfigured := slices.Contains(configured, seed)
			c.wg.Go(func() { c.joinGossip(seed, isConfigured) })
			c.wg.Go(func() { c.access.follow(c.ctx) })
			c.wg.Go(c.watchForRebuild)
			if !isConfigured && !c.replaced.Load() { // the configured addresses may lead elsewhere by now
				configured = c.known.Configured
			}
			if c.cfg.Dir != "" {
				c.wg.Go(func() { c.rememberServers(slices.Sorted(slices.Values(configured))) })
			}
			c.servers.Run(c.ctx)
			return
		}
		c.access.endAttempt()
		if why := err.Error(); digits.ReplaceAllString(why, "") != logged && c.ctx.Err() == nil {
			logged = digits.ReplaceAllString(why, "")
			c.log.Warn("no server of the cluster has responded yet", "error", err)
		}
		if !retry.SleepOrWake(c.ctx, wait/2+rand.N(wait/2), c.retry) {
			return
		}
	}
}

// identifyCluster finds a server of the node's cluster, and records that cluster's ID. It also returns the configured addresses.
func (c *Client) identifyCluster() (seed string, configured []string, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, searchTimeout)
	defer cancel()
	configured = c.configured(ctx)
	mux := c.front.Mux()
	if mux.ClusterID() == "" && !c.AwaitsJoin() {
		mux.SetClusterID(c.known.ID) // the servers of any other cluster now refuse this node
	}
	if mux.ClusterID() == c.known.ID && c.known.ID != "" && c.known.wasRedirected(configured) {
		if id, found := c.otherCluster(configured, nil, absenceLimit); found {
			mux.SetClusterID(id)
		}
	}
	seed, err = c.firstServer(c.withKnownServers(configured))
	if !isForeign(err) {
		return seed, configured, err
	}
	if id, found := c.otherCluster(configured, c.withKnownServers(nil), time.Since(c.started)); found {
		c.log.Warn("no server of this node's former cluster responds: joining the cluster that has replaced it", "former", mux.ClusterID(), "cluster_id", id)
		mux.SetClusterID(id)
		c.replaced.Store(true)
		seed, err = c.firstServer(c.withKnownServers(configured))
	}
	return seed, configured, err
}

// isForeign reports whether a connection may have been refused because the server belongs to another cluster.
func isForeign(err error) bool {
	return errors.Is(err, peernet.ErrOtherNode) || errors.Is(err, peernet.ErrRejected)
}

// watchForRebuild stops the node for a restart once another cluster has replaced its own. It searches only after a refusal, so
// that an outage causes no further connections.
func (c *Client) watchForRebuild() {
	for pauses := (retry.Backoff{Min: seedPatience, Max: maxSearchPause}); retry.Sleep(c.ctx, pauses.Next()); {
		select {
		case <-c.refused:
		case <-c.ctx.Done():
			return
		}
		if c.servers.Ready() {
			continue
		}
		lookup, cancel := context.WithTimeout(c.ctx, searchTimeout)
		configured := c.configured(lookup)
		cancel()
		if id, found := c.otherCluster(configured, c.withKnownServers(nil), c.servers.Absent()); found && !c.servers.Ready() {
			c.rememberSuccessor(id, configured)
			c.front.RestartInOtherCluster(id, "no server of the former one responds")
			return
		}
	}
}

// maxProbes limits the concurrent connections of otherCluster.
const maxProbes = 16

// otherCluster asks the configured addresses and the known servers for their clusters, and returns the one that the node should
// follow, if any. absent is how long no server of its own has responded.
func (c *Client) otherCluster(configured, known []string, absent time.Duration) (id string, ok bool) {
	addresses := slices.Compact(slices.Sorted(slices.Values(slices.Concat(configured, known))))
	found := make([]identity, len(addresses))
	var probes errgroup.Group
	probes.SetLimit(maxProbes)
	for i, address := range addresses {
		probes.Go(func() error {
			server, err := c.anyClusterAt(address) // the node's ordinary requests report why it cannot be used
			if errors.Is(err, errSecondCluster) {
				server.cluster = abandoned
			}
			found[i] = server
			return nil
		})
	}
	_ = probes.Wait() // no probe fails
	clusters := map[string]string{}
	names := c.knownNames()
	var namesakes []string
	for i, address := range addresses {
		clusters[address] = found[i].cluster
		if slices.Contains(known, address) && isNamesake(found[i].node, names[address], address) {
			namesakes = append(namesakes, address)
		}
	}
	id = successor(c.front.Mux().ClusterID(), clusters, configured, known, namesakes, absent)
	return id, id != ""
}

// separators removes the characters between the parts of an address, also as a host name spells them.
var separators = strings.NewReplacer(".", "", ":", "", "-", "", "_", "")

// isNamesake reports whether the name of the server at an address suggests that it replaces the former one there. A name such as
// ip-10-0-0-2 does not, because every machine at that address gets it.
func isNamesake(name, former, address string) bool {
	if name == "" || name != former {
		return false
	}
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return true
	}
	return !strings.Contains(separators.Replace(strings.ToLower(name)), separators.Replace(at.Addr().String()))
}

// successor returns the cluster that has replaced the one with the ID own, or the empty string. clusters has the ID of the cluster
// at each address that has responded. namesakes are the known addresses whose server has the name of the one before it. Only those
// stand in for a configured address, because any machine may have been given the others.
func successor(own string, clusters map[string]string, configured, known, namesakes []string, absent time.Duration) string {
	taken := 0
	for _, address := range known {
		if clusters[address] != "" {
			taken++
		}
	}
	responds := slices.Contains(slices.Collect(maps.Values(clusters)), own)
	if responds || (absent < absenceLimit && 2*taken <= len(known)) {
		return ""
	}
	for _, address := range configured {
		if id := clusters[address]; id != "" && id != abandoned {
			return id
		}
	}
	if absent < namesakeLimit {
		return ""
	}
	rebuilt := map[string]int{}
	for _, address := range namesakes {
		id := clusters[address]
		rebuilt[id]++
		if 2*rebuilt[id] > len(known) {
			return id
		}
	}
	return ""
}

// firstServer returns the first of the addresses at which a server responds and matches the configuration, and records its cluster.
func (c *Client) firstServer(addresses []string) (string, error) {
	if len(addresses) == 0 {
		return "", errors.New("no server address is known: set retry_join, or run holdfast join")
	}
	type result struct {
		position int
		id       string
		err      error
	}
	results, errs := make(chan result, len(addresses)), make([]error, len(addresses))
	for next, failed := 0, 0; failed < len(addresses); {
		var impatient <-chan time.Time
		if position := next; position < len(addresses) {
			c.wg.Go(func() {
				server, err := c.clusterAt(c.relay.Transport, addresses[position])
				results <- result{position, server.cluster, err}
			})
			next++
			impatient = time.After(seedPatience)
		}
		select {
		case r := <-results:
			if r.err == nil {
				c.front.Mux().SetClusterID(r.id)
				return addresses[r.position], nil
			}
			errs[r.position] = r.err
			failed++
		case <-impatient:
		}
	}
	return "", errors.Join(errs...)
}

// anyClusterAt is clusterAt for a server that may belong to another cluster than the node. The relay never gets that connection.
func (c *Client) anyClusterAt(address string) (identity, error) {
	return c.clusterAt(&http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.front.Mux().DialAnonymously(ctx, address)
	}}, address)
}

// An identity is the ID of a server's cluster, and the server's name.
type identity struct{ cluster, node string }

// clusterAt identifies a server, if its cluster matches the configuration.
func (c *Client) clusterAt(via http.RoundTripper, address string) (identity, error) {
	var s api.NodeStores
	err := query(c.ctx, via, address, "/_status/stores", &s)
	switch {
	case err != nil:
		return identity{}, fmt.Errorf("%s: %w", address, err)
	case c.cfg.ClusterID != "" && s.ClusterID != c.cfg.ClusterID, c.cfg.Cluster != "" && s.Cluster != c.cfg.Cluster:
		return identity{}, fmt.Errorf("%s belongs to the cluster %q with id %s, but this node belongs to %q: one of them is configured with another cluster's address", address, s.Cluster, s.ClusterID, c.cfg.Cluster)
	case slices.ContainsFunc(s.Stores, hasYielded):
		return identity{}, fmt.Errorf("%s is %w", address, errSecondCluster)
	}
	return identity{cluster: s.ClusterID, node: s.Node}, nil
}

// hasYielded reports whether a store belongs to a second cluster that its server has stopped serving.
func hasYielded(s api.Store) bool {
	return slices.ContainsFunc(s.Partitions, func(p api.Partition) bool { return p.Error == contract.SecondClusterReason })
}

// query decodes one server's response to a request of the node itself.
func query(ctx context.Context, via http.RoundTripper, address, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
	defer cancel()
	own := jsonclient.Client{Transport: via, Header: http.Header{frontend.OwnHeader: {"1"}}, MaxBytes: maxMembers}
	return own.Read(ctx, "http://"+address+path, into)
}
