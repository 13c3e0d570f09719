// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// seedPatience is how long an address has to respond before the next one is tried too, so that dead machines do not delay a start.
const seedPatience = 250 * time.Millisecond

// describe returns what the node knows about itself.
func (c *Client) describe(configured []string) *belonging.Node {
	k := c.memory()
	former := belonging.Former{ID: k.ID, ServedAt: k.ServedAt, WatchedSince: c.started}
	if d := c.currentDoubt(); d != nil {
		former.Absent = time.Since(d.since)
	}
	for _, address := range k.Servers {
		former.Servers = append(former.Servers, contract.Server{Name: k.Names[address], Address: address})
	}
	if joined := c.joined.Load(); k.ID == "" && joined != nil && slices.Index(configured, *joined) == 0 {
		configured = configured[1:] // a first join is weighed against retry_join, so it is no part of that
	}
	return &belonging.Node{
		Cluster: c.cfg.Cluster, ClusterID: c.cfg.ClusterID, Datacenter: cmp.Or(c.cfg.RequiredDatacenter, k.Datacenter),
		Configured: configured, Authenticated: c.front.AuthenticatesPeers(), Former: former,
	}
}

// A finding is a verdict, with the responses of the servers of its cluster.
type finding struct {
	belonging.Verdict
	servers []belonging.Response
}

// A question asks the server at an address for its cluster. The response has the address even after an error.
type question func(ctx context.Context, address string) (belonging.Response, error)

// survey asks the addresses in turn, until no further response could change the verdict. The error has the failures of those that
// did not respond.
func survey(ctx context.Context, addresses []string, self *belonging.Node, ask question) (finding, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		position int
		response belonging.Response
		err      error
	}
	results := make(chan result, len(addresses)) // one per address; never closed
	errs := make([]error, len(addresses))
	var responses []belonging.Response
	var verdict belonging.Verdict
	isFinal := func() bool {
		return verdict.Evidence == belonging.SameID || verdict.Evidence == belonging.MostAddresses
	}
	for next, done := 0, 0; done < len(addresses) && !isFinal(); {
		var impatient <-chan time.Time
		if position := next; position < len(addresses) {
			asking.Go(func() {
				response, err := ask(ctx, addresses[position])
				results <- result{position, response, err}
			})
			next++
			impatient = time.After(seedPatience)
		}
		select {
		case r := <-results:
			done++
			errs[r.position] = r.err
			if r.err == nil || errors.Is(r.err, peernet.ErrNoCluster) {
				responses = append(responses, r.response)
				verdict = belonging.Decide(self, responses)
			}
		case <-impatient:
		}
	}
	others := func(r belonging.Response) bool { return r.ClusterID != verdict.ClusterID || self.Refuses(&r) != "" }
	return finding{verdict, slices.DeleteFunc(responses, others)}, errors.Join(errs...)
}

// ownServer returns the response of the first server of the node's cluster. The relay keeps the connection.
func (c *Client) ownServer(configured []string) (belonging.Response, error) {
	found, err := survey(c.ctx, c.withKnownServers(configured), c.describe(configured), func(ctx context.Context, address string) (belonging.Response, error) {
		return c.clusterAt(ctx, c.relay.Transport, address)
	})
	switch {
	case found.Evidence == belonging.SameID:
		return found.servers[0], nil
	case found.Why != "":
		return belonging.Response{}, fmt.Errorf("%w: %s", contract.ErrRefused, found.Why)
	}
	return belonging.Response{}, err
}

// anyClusterAt is clusterAt for a server that may belong to another cluster than the node. The relay never gets that connection.
// It also asks which other addresses the server knows.
func (c *Client) anyClusterAt(ctx context.Context, address string) (belonging.Response, error) {
	via := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.front.Mux().DialAnonymously(ctx, address)
	}}
	defer via.CloseIdleConnections()
	response, err := c.clusterAt(ctx, via, address)
	if err != nil {
		return response, err
	}
	if err := query(ctx, via, address, relay.AddressesPath, &response.Known); err != nil {
		c.log.Debug("a server does not list the others", "address", address, "error", err)
	}
	return response, nil
}

// clusterAt asks a server for its cluster.
func (c *Client) clusterAt(ctx context.Context, via http.RoundTripper, address string) (belonging.Response, error) {
	joined := c.joined.Load()
	r := belonging.Response{Server: contract.Server{Address: address}, Chosen: joined != nil && *joined == address}
	var s api.NodeStores
	if err := query(ctx, via, address, "/_status/stores", &s); err != nil {
		return r, fmt.Errorf("%s: %w", address, err)
	}
	r.Name, r.Cluster, r.ClusterID, r.Datacenter, r.Origin = s.Node, s.Cluster, s.ClusterID, s.Datacenter, s.Origin
	r.TooOld = isTooOld(&s, c.cfg.Version)
	return r, nil
}

// isTooOld reports whether a status is that of a release before the previous one. Whoever builds a binary chooses its version,
// so that counts only if the node's own is not too old as well, and if the server omits its datacenter, as those releases do.
func isTooOld(s *api.NodeStores, ownVersion string) bool {
	return build.VersionTooOld(s.Version) && !build.VersionTooOld(ownVersion) && s.Datacenter == ""
}

// query decodes one server's response to a request of the node itself.
func query(ctx context.Context, via http.RoundTripper, address, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
	defer cancel()
	own := jsonclient.Client{Transport: via, Header: http.Header{frontend.OwnHeader: {"1"}}, MaxBytes: maxMembers}
	return own.Read(ctx, "http://"+address+path, into)
}
