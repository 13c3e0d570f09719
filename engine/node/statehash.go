// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// maxExchangeDelay limits the backoff between attempts to exchange reports with a peer.
const maxExchangeDelay = 10 * time.Second

// stateHashes connects a divergence.Monitor to the log, the state machine and the other servers.
//
// Goroutines, owned by the partition and stopped by its context: appendMarkers, hashStates, exchangeReports.
type stateHashes struct {
	p   *partition
	cfg *Config
	id  string // the server ID; set by identify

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

func newStateHashes(p *partition, cfg *Config) *stateHashes {
	h := &stateHashes{p: p, cfg: cfg, marked: make(chan markedState, 1), wake: make(chan struct{}, 1)}
	h.identify(p.node)
	return h
}

// identify sets the server ID. It must be called before raft starts.
func (h *stateHashes) identify(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.id, h.mu.monitor = id, divergence.NewMonitor(id, time.Now())
}

// start starts the goroutines. Raft must be running.
func (h *stateHashes) start() {
	h.p.wg.Go(func() { h.appendMarkers(h.p.ctx) })
	h.p.wg.Go(func() { h.hashStates(h.p.ctx) })
	h.p.wg.Go(func() { h.exchangeReports(h.p.ctx) })
}

// observe is called by the state machine before it applies an entry, and reports whether
// the entry is a marker. It does not block.
func (h *stateHashes) observe(log *raft.Log) bool {
	salt, ok := divergence.ParseMarker(log.Extensions)
	if !ok {
		h.changed.Store(true)
		return false
	}
	h.mu.Lock()
	h.mu.monitor.Marked(log.Index, time.Now())
	h.changed.Store(false)
	h.mu.Unlock()
	select {
	case <-h.marked: // superseded, as when the log is replayed
	default:
	}
	h.marked <- markedState{log.Index, salt, h.p.machine.Snapshot()}
	return true
}

// restored is called by the state machine after a snapshot has replaced the state.
func (h *stateHashes) restored() {
	h.mu.Lock()
	h.mu.monitor.Restored()
	h.mu.Unlock()
	h.exchangeNow()
}

func (h *stateHashes) exchangeNow() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// update calls fn with the monitor, which knows the current raft configuration, and
// quarantines the partition if it has diverged. Raft must have been started.
func (h *stateHashes) update(fn func(*divergence.Monitor)) {
	votes := map[string]bool{}
	for _, s := range h.p.running.Servers() {
		votes[string(s.ID)] = s.Suffrage == raft.Voter
	}
	h.mu.Lock()
	h.mu.monitor.SetServers(votes)
	fn(h.mu.monitor)
	q := h.mu.monitor.Compare()
	h.mu.Unlock()
	if q != nil && h.p.quarantined.CompareAndSwap(nil, q) {
		h.p.spawn(func() { h.quarantine(q) })
	}
}

// appendMarkers appends a marker whenever this server leads and one is due.
func (h *stateHashes) appendMarkers(ctx context.Context) {
	p := h.p
	tick := time.NewTicker(min(h.cfg.Timing.HeartbeatTimeout, time.Second))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		var due bool
		h.update(func(m *divergence.Monitor) {
			due = m.Due(time.Now(), p.set.HashInterval(), h.changed.Load(), len(h.cfg.Stores))
		})
		if v := p.view.Load(); !due || !v.self || !v.ready {
			continue
		}
		var salt divergence.Salt
		_, _ = rand.Read(salt[:]) // never fails
		marker := raft.Log{Data: kv.AppendBatchHeader(nil), Extensions: divergence.Marker(salt)}
		if err := p.answer(p.raft.ApplyLog(marker, 0)); err != nil {
			p.log.Debug("failed to append a state hash marker", "error", err)
		}
	}
}

// hashStates hashes the state at each marker while the state machine continues.
func (h *stateHashes) hashStates(ctx context.Context) {
	for {
		select {
		case at := <-h.marked:
			start := time.Now()
			sums, size, err := at.state.Checksums(ctx)
			if err != nil {
				return
			}
			took := time.Since(start)
			h.p.stats.hash.duration.AddDuration(took)
			digest := divergence.NewDigest(at.index, at.salt, sums, divergence.Cost(took, size))
			h.update(func(m *divergence.Monitor) { m.Hashed(digest) })
			h.exchangeNow()
		case <-ctx.Done():
			return
		}
	}
}

// exchangeReports sends this server's report to all peers when it changes, and retries
// with those whose report is outstanding.
func (h *stateHashes) exchangeReports(ctx context.Context) {
	delay := h.cfg.Timing.HeartbeatTimeout
	for {
		all := false
		select {
		case <-h.wake:
			all, delay = true, h.cfg.Timing.HeartbeatTimeout
		case <-time.After(delay):
			delay = min(2*delay, maxExchangeDelay)
		case <-ctx.Done():
			return
		}
		var wg sync.WaitGroup
		for _, s := range h.p.running.Servers() {
			var awaited bool
			h.update(func(m *divergence.Monitor) { awaited = m.Awaits(string(s.ID)) })
			if awaited || all && string(s.ID) != h.id {
				wg.Go(func() { h.exchange(ctx, s) })
			}
		}
		wg.Wait()
	}
}

func (h *stateHashes) exchange(ctx context.Context, s raft.Server) {
	ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
	defer cancel()
	p, id := h.p, string(s.ID)
	request := p.hello()
	request.Hash = h.report()
	response, err := p.ask(ctx, peernet.NodeOf(id), cmp.Or(p.net.Address(id), string(s.Address)), request)
	if err != nil {
		p.log.Debug("failed to exchange state hashes", "server", id, "error", err)
		return
	}
	h.receive(peernet.NodeOf(id), response.Hash)
}

// receive records the report of an authenticated node. Older versions send none.
func (h *stateHashes) receive(node string, r *divergence.Report) {
	if r != nil && peernet.NodeOf(r.Server) == node && h.p.running.Load() != nil {
		h.update(func(m *divergence.Monitor) { m.Receive(r) })
	}
}

// respond records a node's report and returns this server's, or nil if the node sent none.
func (h *stateHashes) respond(node string, r *divergence.Report) *divergence.Report {
	if r == nil {
		return nil
	}
	h.receive(node, r)
	return h.report()
}

func (h *stateHashes) report() *divergence.Report {
	if q := h.p.quarantined.Load(); q != nil {
		return &divergence.Report{Server: h.id, Quarantine: q}
	}
	applied := h.p.running.Applied()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.monitor.Report(applied)
}
