// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Config describes the cluster under test. Its functions are called concurrently.
type Config struct {
	Seed     uint64
	Prefix   string        // of all keys
	Began    time.Time     // origin of the times in findings
	Duration time.Duration // planned time from Start to Stop
	// Nodes returns the current nodes, including those that are down.
	Nodes      func() []Node
	Partitions []string // nil: only the default partition
	// Token is the management secret. If it is set, every node must have applied default deny before Start.
	Token string
	// Light restricts the clients to operations on single keys, which take little CPU time.
	Light bool

	Think time.Duration // mean pause between the requests of the busiest clients
	Slack time.Duration // added to every liveness bound

	Note, Fail func(format string, args ...any)
	Count      func(what string)
}

// Run is the client activity of one history. Call Stop, Verify, optionally Cleanup, Close and Check, in this order.
type Run struct {
	cfg         Config
	rnd         *rand.Rand    // safe for concurrent use
	stop        chan struct{} // closed by Stop
	clients     sync.WaitGroup
	serial      atomic.Int64
	bulkDeletes atomic.Int64 // keys that fillGraveyard has deleted, in all epochs

	// These expensive operations occur only in some histories.
	restores, fillsGraveyard bool

	mu struct {
		sync.Mutex // never held while waiting for virtual time
		stopped    bool
		clock      time.Duration
		epochs     []*epoch
		targets    map[string]*target
		events     map[string]events // by node
		failures   map[string]int    // by kind
	}
}

// Start starts all workloads.
func Start(cfg Config) *Run {
	r := newRun(cfg)
	r.startAll()
	return r
}

func newRun(cfg Config) *Run {
	if len(cfg.Partitions) == 0 {
		cfg.Partitions = []string{defaultPartition}
	}
	r := &Run{cfg: cfg, rnd: rand.New(&lockedSource{source: rand.NewPCG(cfg.Seed, 100)}), stop: make(chan struct{})}
	r.restores, r.fillsGraveyard = r.oneIn(3), r.oneIn(20)
	r.mu.targets, r.mu.events, r.mu.failures = map[string]*target{}, map[string]events{}, map[string]int{}
	return r
}

const defaultPartition = "default"

// startAll starts the workloads whose guarantees hold across a restore, and then the others.
func (r *Run) startAll() {
	e := r.newEpoch(context.Background())
	if r.cfg.Light {
		e.start([]workload{newRegisters(e)})
		return
	}
	all := []workload{
		newTransactions(e), newKeyWatch(e), newPrefixWatch(e), newServiceWatch(e), newChanges(e), newAgentServices(e), newStaleReads(e),
		newSnapshots(e, r.startDurable(e)),
	}
	if r.cfg.Token != "" {
		all = append(all, anonymous{e})
	}
	e.start(all)
}

// startDurable starts the workloads that a restore interrupts.
func (r *Run) startDurable(parent *epoch) *epoch {
	e := r.newEpoch(parent.ctx)
	all := []workload{newRegisters(e), newKeys(e), newCatalog(e), newLocks(e), newLocks(e), newViews(e), newKeyViews(e)}
	if r.cfg.Token != "" {
		all = append(all, newTokens(e), newServiceTokens(e))
	}
	e.start(all)
	return e
}

// Recovering suspends the workloads before servers are lost for a peers.json recovery. Call done once the recovered
// cluster has a leader and Config.Nodes omits the lost servers. Only writes from before done may be lost.
func (r *Run) Recovering() (done func()) {
	for _, e := range r.epochs() {
		e.interrupt()
	}
	return r.startAll
}

// Restores reports whether the clients may restore a snapshot, which discards the writes of others too.
func (r *Run) Restores() bool { return r.restores && !r.cfg.Light }

// Stop stops the clients and waits for their requests.
func (r *Run) Stop() {
	r.mu.Lock()
	r.mu.stopped = true
	r.mu.Unlock()
	close(r.stop)
	r.clients.Wait()
}

// Verify reads the final state. The cluster must be healthy.
func (r *Run) Verify() {
	var wg sync.WaitGroup
	for _, e := range r.epochs() {
		if e.ctx.Err() != nil {
			continue
		}
		e.eventually("the catalog accepts a registration", e.registerNode)
		for _, v := range implementing[verifier](e) {
			wg.Go(v.verify)
		}
	}
	wg.Wait()
}

// DeregisterUnpermitted tries once to deregister each service that no token permits. A node without a leader accepts such a
// service, and then rightly reports a problem until an operator removes it. It may be called while the clients run.
func (r *Run) DeregisterUnpermitted() {
	live := r.newEpoch(context.Background())
	defer live.interrupt()
	for _, e := range r.epochs() {
		for _, w := range implementing[*serviceTokens](e) {
			w.deregisterUnpermitted(live)
		}
	}
}

// Cleanup deletes the run's data from a cluster that is used again.
func (r *Run) Cleanup() {
	live := r.newEpoch(context.Background())
	defer live.interrupt()
	for _, e := range r.epochs() {
		for _, c := range implementing[cleaner](e) {
			c.cleanup(live)
		}
		e.deleteData(live)
	}
}

// Close closes all connections.
func (r *Run) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.mu.epochs {
		e.interrupt()
	}
	for _, to := range r.mu.targets {
		to.transport.CloseIdleConnections()
	}
}

// Check checks the records. Call it outside a synctest bubble, because it limits its searches in real time.
func (r *Run) Check() {
	for _, e := range r.epochs() {
		for _, c := range implementing[checker](e) {
			if err := c.check(); err != nil {
				r.cfg.Fail("%v", err)
			}
		}
	}
}

func (r *Run) epochs() []*epoch {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.mu.epochs)
}

// spawn runs a client that Stop waits for. After Stop it does nothing.
func (r *Run) spawn(client func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.mu.stopped {
		r.clients.Go(client)
	}
}

// now returns a strictly increasing time, which orders events that share an instant of virtual time.
func (r *Run) now() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.clock = max(r.mu.clock+1, time.Since(r.cfg.Began))
	return r.mu.clock
}

// fail reports a finding. Only the first two of each kind are reported.
func (r *Run) fail(kind string, detail any) {
	r.mu.Lock()
	r.mu.failures[kind]++
	n := r.mu.failures[kind]
	r.mu.Unlock()
	if n <= 2 {
		r.cfg.Fail("%s: %v", kind, detail)
	}
}

// unique returns a new name. No such name is a prefix of another.
func (r *Run) unique() string { return fmt.Sprintf("v%07d", r.serial.Add(1)) }

func (r *Run) oneIn(n int) bool { return r.rnd.IntN(n) == 0 }

func (r *Run) anyPartition() string { return pick(r.rnd, r.cfg.Partitions...) }

func pick[T any](rnd *rand.Rand, from ...T) T { return from[rnd.IntN(len(from))] }

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// records is an append-only list that is safe for concurrent use.
type records[T any] struct {
	mu    sync.Mutex
	items []T
}

func (r *records[T]) add(item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, item)
}

// all returns the items so far, which the caller must not modify.
func (r *records[T]) all() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.items)
}
