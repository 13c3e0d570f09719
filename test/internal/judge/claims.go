// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package judge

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
	// RequestTime is the timeout of the operator's and the judge's requests. Nodes retry for 7 s.
	RequestTime = 10 * time.Second
	// ProbeKey is what the judge writes to see progress.
	ProbeKey = "probe"
	// ClaimTime is how long a node may report ready, or a cluster healthy, while no write succeeds. With the default
	// timing, it allows 15 s to detect a fault, plus the duration of one request.
	ClaimTime = 15*time.Second + RequestTime
	// claimInterval is the pause between the writes through one node.
	claimInterval = 3 * time.Second
	// ClaimSize exceeds one packet.
	ClaimSize = 2 << 10
)

// Claims checks that "ready" and "healthy" imply that writes succeed. It knows nothing about the faults, and uses only the
// HTTP API.
type Claims struct {
	*Journal
	Nodes      []*Claimant
	Partitions []string
	Bound      time.Duration

	mu        sync.Mutex // guards the times here and in the nodes
	unhealthy time.Time  // the last time at which the cluster was not confirmed healthy
}

// Claimant is a node whose readiness is checked.
type Claimant struct {
	Name     string
	Client   bool
	API      *api.Client
	Endpoint api.Config
	Member   func() bool // whether the node is part of the cluster now

	written time.Time // when writes through it last succeeded
	failure error     // of its last write
	unready time.Time // the last time at which it was not confirmed ready
}

// Judge runs until stop is closed.
func (c *Claims) Judge(stop <-chan struct{}) {
	var running sync.WaitGroup
	for _, n := range c.Nodes {
		n.written = time.Now()
		running.Go(func() { Every(claimInterval, stop, func() { c.write(n) }) })
		running.Go(func() { Every(time.Second, stop, func() { c.checkReady(n) }) })
	}
	Every(time.Second, stop, c.checkHealthy)
	running.Wait()
}

func (c *Claims) write(n *Claimant) {
	var err error
	for _, partition := range c.Partitions {
		if n.Member() && err == nil {
			ctx, cancel := context.WithTimeout(context.Background(), RequestTime)
			err = n.API.Put(ctx, ProbeKey, make([]byte, ClaimSize), api.Write{Partition: partition})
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
func (c *Claims) overdue(n *Claimant, limit time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(n.written) > limit
}

// suspect reports whether a write through the node is late. Claims are sampled only then, to save CPU time.
func (c *Claims) suspect(n *Claimant) bool { return c.overdue(n, claimInterval+time.Second) }

func (c *Claims) checkReady(n *Claimant) {
	ready := c.suspect(n) && n.ready()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !ready:
		n.unready = time.Now()
	case min(time.Since(n.unready), time.Since(n.written)) > c.Bound:
		c.Fail("%s has been ready for %v, and no write through it succeeded: %v", n.Name, c.Bound, n.failure)
		n.unready = time.Now()
	}
}

func (n *Claimant) ready() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	url := n.Endpoint.Addresses[0] + "/_status/ready"
	if n.Endpoint.TLS == nil {
		url = "http://" + url
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		panic(err) // the test's address does not parse
	}
	transport := &http.Transport{DialContext: n.Endpoint.DialContext, TLSClientConfig: n.Endpoint.TLS, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func (c *Claims) checkHealthy() {
	servers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Claimant) bool { return n.Client || !n.Member() })
	healthy := slices.ContainsFunc(servers, c.suspect) && Healthy(servers) == nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if !healthy {
		c.unhealthy = time.Now()
	}
	for _, n := range servers {
		if healthy && min(time.Since(c.unhealthy), time.Since(n.written)) > c.Bound {
			c.Fail("the cluster has been healthy for %v, and no write through %s succeeded: %v", c.Bound, n.Name, n.failure)
			c.unhealthy = time.Now()
		}
	}
}

// Healthy returns nil if the cluster is healthy for an operator who reaches every server directly.
func Healthy(servers []*Claimant) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var nodes []health.Node
	for _, n := range servers {
		report, err := n.API.Stores(ctx)
		if err != nil {
			return err
		}
		nodes = append(nodes, health.Node{Name: n.Name, Engine: health.Running, Report: &report})
	}
	if v := health.Judge(nodes, time.Now()); v.Status != health.Healthy {
		return fmt.Errorf("the cluster is %s: %+v", v.Status, v.Findings)
	}
	return nil
}

// Every calls f with a pause before each call, until stop is closed.
func Every(pause time.Duration, stop <-chan struct{}, f func()) {
	for {
		select {
		case <-time.After(pause):
			f()
		case <-stop:
			return
		}
	}
}
