// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package statehash detects a replica whose state differs from the majority, and quarantines it. The leader appends a
// marker to the log, every server hashes its tables at that marker, and the servers exchange the results. Package
// divergence decides what follows from them.
//
// It also quarantines a replica that has applied entries which its leader lacks (lost.go).
//
// A quarantine writes diverged.json, diverged.snap and diverged.txt to the partition's directory.
package statehash

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// maxExchangeDelay limits the backoff between attempts to exchange reports with a peer.
const maxExchangeDelay = 10 * time.Second

// Options configure a Checker.
type Options struct {
	Cluster, ClusterID, Node string
	Partitions               int // of the node, which share the budget for hashing
	Heartbeat                time.Duration
	// Interval returns the active value of the setting consistency.hash_interval.
	Interval func() time.Duration
}

// An ExchangeFunc sends a report to a server and returns that server's, which may be nil.
type ExchangeFunc func(context.Context, raft.Server, *divergence.Report) (*divergence.Report, error)

// A Checker connects a divergence.Monitor to the log, the state machine and the other servers.
//
// Its goroutines belong to the replica: appendMarkers, hashStates, exchangeReports and awaitLoss.
type Checker struct {
	r     *replica.Replica
	cfg   Options
	log   hclog.Logger
	stats hashStats
	id    string // the server ID; set by Identify

	quarantined atomic.Pointer[divergence.Quarantine] // set at most once

	changed atomic.Bool      // an entry was applied since the last marker
	marked  chan markedState // state machine → hashStates; holds the newest only; never closed
	wake    chan struct{}    // → exchangeReports: the own report changed; depth 1; never closed

	mu struct {
		sync.Mutex // never held during I/O
		monitor    *divergence.Monitor
	}
}

// markedState is the immutable state at a marker.
type markedState struct {
	index uint64
	salt  divergence.Salt
	state *kv.Snapshot
}

// New returns a checker that observes a replica, which must not have started.
func New(r *replica.Replica, o Options) *Checker {
	c := &Checker{r: r, cfg: o, log: r.Logger(), stats: newHashStats(r.Name()), marked: make(chan markedState, 1), wake: make(chan struct{}, 1)}
	c.Identify(o.Node)
	r.SetObserver(c)
	return c
}

// Identify sets the server ID. It must be called before raft starts.
func (c *Checker) Identify(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.id, c.mu.monitor = id, divergence.NewMonitor(id, time.Now())
}

// Start starts the goroutines. Raft must be running.
func (c *Checker) Start(exchange ExchangeFunc) {
	ctx := c.r.Context()
	c.r.Spawn(func() { c.appendMarkers(ctx) })
	c.r.Spawn(func() { c.hashStates(ctx) })
	c.r.Spawn(func() { c.awaitLoss(ctx) })
	c.r.Spawn(func() { c.exchangeReports(ctx, exchange) })
}

// Observe implements replica.Observer. It reports whether the entry is a marker.
func (c *Checker) Observe(log *raft.Log) bool {
	salt, ok := divergence.ParseMarker(log.Extensions)
	if !ok {
		c.changed.Store(true)
		return false
	}
	c.mu.Lock()
	c.mu.monitor.Marked(log.Index, time.Now())
	c.changed.Store(false)
	c.mu.Unlock()
	select {
	case <-c.marked: // superseded, as when the log is replayed
	default:
	}
	c.marked <- markedState{log.Index, salt, c.r.State().Snapshot()}
	return true
}

// Restored implements replica.Observer.
func (c *Checker) Restored() {
	c.mu.Lock()
	c.mu.monitor.Restored()
	c.mu.Unlock()
	c.exchangeNow()
}

func (c *Checker) exchangeNow() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// update calls fn with the monitor, which knows the current raft configuration, and
// quarantines the partition if it has diverged. Raft must have been started.
func (c *Checker) update(fn func(*divergence.Monitor)) {
	votes := map[string]bool{}
	for _, s := range c.r.Raft().Servers() {
		votes[string(s.ID)] = s.Suffrage == raft.Voter
	}
	c.mu.Lock()
	c.mu.monitor.SetServers(votes)
	fn(c.mu.monitor)
	q := c.mu.monitor.Compare()
	c.mu.Unlock()
	if q != nil {
		c.impose(q)
	}
}

// impose quarantines the partition, unless it already is. It does not block.
func (c *Checker) impose(q *divergence.Quarantine) {
	q.SupportedLevel = kv.LatestLevel()
	if c.quarantined.CompareAndSwap(nil, q) {
		c.r.Quarantine(reasonOf(q))
		c.r.Spawn(func() { c.quarantine(q) })
	}
}

// appendMarkers appends a marker whenever this server leads and one is due.
func (c *Checker) appendMarkers(ctx context.Context) {
	r := c.r
	for {
		select {
		case <-alignedtick.Next(min(c.cfg.Heartbeat, time.Second)):
		case <-ctx.Done():
			return
		}
		var due bool
		c.update(func(m *divergence.Monitor) {
			due = m.Due(time.Now(), c.cfg.Interval(), c.changed.Load(), c.cfg.Partitions)
		})
		if v := r.LeaderInfo(); !due || !v.Ready {
			continue
		}
		var salt divergence.Salt
		_, _ = rand.Read(salt[:]) // never fails
		marker := raft.Log{Data: kv.AppendBatchHeader(nil), Extensions: divergence.Marker(salt)}
		if err := r.Wait(r.Raft().Load().ApplyLog(marker, 0)); err != nil {
			c.log.Debug("failed to append a state hash marker", "error", err)
		}
	}
}

// hashStates hashes the state at each marker while the state machine continues.
func (c *Checker) hashStates(ctx context.Context) {
	for {
		select {
		case at := <-c.marked:
			start := time.Now()
			sums, size, err := at.state.Checksums(ctx)
			if err != nil {
				return
			}
			took := time.Since(start)
			c.stats.duration.AddDuration(took)
			digest := divergence.NewDigest(at.index, at.salt, sums, divergence.Cost(took, size))
			c.update(func(m *divergence.Monitor) { m.Hashed(digest) })
			c.exchangeNow()
		case <-ctx.Done():
			return
		}
	}
}

// exchangeReports sends this server's report to all peers when it changes, and retries
// with those whose report is outstanding.
func (c *Checker) exchangeReports(ctx context.Context, exchange ExchangeFunc) {
	delay := c.cfg.Heartbeat
	for {
		all := false
		select {
		case <-c.wake:
			all, delay = true, c.cfg.Heartbeat
		case <-time.After(delay):
			delay = min(2*delay, maxExchangeDelay)
		case <-ctx.Done():
			return
		}
		var wg sync.WaitGroup
		for _, s := range c.r.Raft().Servers() {
			var awaited bool
			c.update(func(m *divergence.Monitor) { awaited = m.Awaits(string(s.ID)) })
			if awaited || all && string(s.ID) != c.id {
				wg.Go(func() { c.exchange(ctx, s, exchange) })
			}
		}
		wg.Wait()
	}
}

func (c *Checker) exchange(ctx context.Context, s raft.Server, exchange ExchangeFunc) {
	response, err := exchange(ctx, s, c.report())
	if err != nil {
		c.log.Debug("failed to exchange state hashes", "server", s.ID, "error", err)
		return
	}
	c.receive(peernet.NodeOf(string(s.ID)), response)
}

// receive records the report of an authenticated node, if it has sent one.
func (c *Checker) receive(node string, report *divergence.Report) {
	if report != nil && peernet.NodeOf(report.Server) == node && c.r.Running() {
		c.update(func(m *divergence.Monitor) { m.Receive(report) })
	}
}

// Respond records a node's report and returns this server's, or nil if the node sent none.
func (c *Checker) Respond(node string, report *divergence.Report) *divergence.Report {
	if report == nil {
		return nil
	}
	c.receive(node, report)
	return c.report()
}

func (c *Checker) report() *divergence.Report {
	if q := c.quarantined.Load(); q != nil {
		return &divergence.Report{Server: c.id, Quarantine: q}
	}
	applied := c.r.Raft().Applied()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.monitor.Report(applied)
}
