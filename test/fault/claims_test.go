// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const (
	// claimTime is how long a node may report ready, or a cluster healthy, while no write succeeds. With the default
	// timing, it allows 15 s to detect a fault, plus the duration of one request.
	claimTime = 15*time.Second + requestTime
	// claimInterval is the pause between the writes through one node.
	claimInterval = 3 * time.Second
	// claimSize exceeds one packet.
	claimSize = 2 << 10
)

// claims checks that "ready" and "healthy" imply that writes succeed. It knows nothing about the faults, and uses only the
// HTTP API.
type claims struct {
	*journal
	nodes      []*claimant
	partitions []string
	bound      time.Duration

	mu        sync.Mutex // guards the times here and in the nodes
	unhealthy time.Time  // the last time at which the cluster was not confirmed healthy
}

// claimant is a node whose readiness is checked.
type claimant struct {
	name     string
	client   bool
	api      *api.Client
	endpoint api.Config
	member   func() bool // whether the node is part of the cluster now

	written time.Time // when writes through it last succeeded
	failure error     // of its last write
	unready time.Time // the last time at which it was not confirmed ready
}

// judge runs until stop is closed.
func (c *claims) judge(stop <-chan struct{}) {
	var running sync.WaitGroup
	for _, n := range c.nodes {
		n.written = time.Now()
		running.Go(func() { every(claimInterval, stop, func() { c.write(n) }) })
		running.Go(func() { every(time.Second, stop, func() { c.checkReady(n) }) })
	}
	every(time.Second, stop, c.checkHealthy)
	running.Wait()
}

func (c *claims) write(n *claimant) {
	var err error
	for _, partition := range c.partitions {
		if n.member() && err == nil {
			ctx, cancel := context.WithTimeout(context.Background(), requestTime)
			err = n.api.Put(ctx, probeKey, make([]byte, claimSize), api.Write{Partition: partition})
			cancel()
		}
	}
	refusal, ok := errors.AsType[*api.Error](err)
	refused := ok && strings.Contains(refusal.Body, "is nearly full and takes no new data") // a policy, which leaves a node ready
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.failure = err; err == nil || refused {
		n.written = time.Now()
	}
}

// overdue reports whether the node's last successful write is older than a limit.
func (c *claims) overdue(n *claimant, limit time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(n.written) > limit
}

// suspect reports whether a write through the node is late. Claims are sampled only then, to save CPU time.
func (c *claims) suspect(n *claimant) bool { return c.overdue(n, claimInterval+time.Second) }

func (c *claims) checkReady(n *claimant) {
	ready := c.suspect(n) && n.ready()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !ready:
		n.unready = time.Now()
	case min(time.Since(n.unready), time.Since(n.written)) > c.bound:
		c.fail("%s has been ready for %v, and no write through it succeeded: %v", n.name, c.bound, n.failure)
		n.unready = time.Now()
	}
}

func (n *claimant) ready() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	url := n.endpoint.Addresses[0] + "/_status/ready"
	if n.endpoint.TLS == nil {
		url = "http://" + url
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		panic(err) // the test's address does not parse
	}
	transport := &http.Transport{DialContext: n.endpoint.DialContext, TLSClientConfig: n.endpoint.TLS, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func (c *claims) checkHealthy() {
	servers := slices.DeleteFunc(slices.Clone(c.nodes), func(n *claimant) bool { return n.client || !n.member() })
	healthy := slices.ContainsFunc(servers, c.suspect) && judgeHealth(servers) == nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if !healthy {
		c.unhealthy = time.Now()
	}
	for _, n := range servers {
		if healthy && min(time.Since(c.unhealthy), time.Since(n.written)) > c.bound {
			c.fail("the cluster has been healthy for %v, and no write through %s succeeded: %v", c.bound, n.name, n.failure)
			c.unhealthy = time.Now()
		}
	}
}

// judgeHealth returns nil if the cluster is healthy for an operator who reaches every server directly.
func judgeHealth(servers []*claimant) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var nodes []health.Node
	for _, n := range servers {
		report, err := n.api.Stores(ctx)
		if err != nil {
			return err
		}
		nodes = append(nodes, health.Node{Name: n.name, Engine: health.Running, Report: &report})
	}
	if v := health.Judge(nodes, time.Now()); v.Status != health.Healthy {
		return fmt.Errorf("the cluster is %s: %+v", v.Status, v.Findings)
	}
	return nil
}
