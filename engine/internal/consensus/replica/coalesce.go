// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// coalescer builds log entries on the leader. Commands that arrive while no further entry may be launched (see pacing)
// wait, and share the next entry.
//
// Behind a backlog, commands that are much smaller than the waiting ones share an express entry, which alternates with the
// others. Waiting commands are concurrent, so any order is correct.
//
// A command counts with its size plus the work of its reads (kv.StateMachine.Work). A short transaction that reads a lot thus
// gets an entry of its own, and other writes overtake a backlog of such transactions.
//
// It adds no goroutine to the write path: a submitter that finds a free slot passes the entry to raft, and the state
// machine, after applying one, passes on the next and replies. The reaper only handles entries that raft has abandoned.
type coalescer struct {
	apply     func([]byte) raft.ApplyFuture // never blocks: see maxInFlight
	header    func([]byte) []byte           // appends the header of an entry
	timeOfDay func() time.Time
	pace      pacing
	stats     *stats
	wake      chan struct{} // launch → listen; depth 1; never closed

	mu struct {
		sync.Mutex
		waiting   []*entry    // oldest first; only the last one grows
		bytes     int         // of waiting
		work      int         // of waiting
		commands  int         // of waiting
		express   *entry      // nil if no command is in it
		overtook  bool        // the last entry that was launched was an express entry
		contended int         // the number of launches until new entries have their full size again
		inFlight  []*entry    // passed to raft, not completed
		futures   []proposal  // for listen
		launching bool        // a submitter is about to call launchLocked
		launched  time.Time   // when the newest entry was launched
		lastCount int         // the number of its commands
		timer     *time.Timer // calls launchLocked when the next entry is due; nil unless it is running
		closed    bool
	}
}

// entry is a log entry with the recipients of its results.
type entry struct {
	data      []byte
	work      int // of the commands' reads
	sinks     []forward.Sink
	claims    []*admission.Claim // of the commands that have one
	completed bool               // guarded by the coalescer's mu
}

type proposal struct {
	entry  *entry
	future raft.ApplyFuture
}

func newCoalescer(apply func([]byte) raft.ApplyFuture, pace pacing, stats *stats) *coalescer {
	return &coalescer{apply: apply, header: kv.AppendBatchHeader, timeOfDay: time.Now, pace: pace, stats: stats, wake: make(chan struct{}, 1)}
}

// submit queues a copy of an encoded command. Unless submit returns an error, the sink receives the reply, and the claim,
// which may be nil, is released before that.
func (c *coalescer) submit(cmd []byte, work int, claim *admission.Claim, s forward.Sink) error {
	c.mu.Lock()
	e, err := c.entryLocked(len(cmd), work)
	if err != nil {
		c.mu.Unlock()
		return err
	}
	e.data = append(e.data, cmd...)
	e.work += work
	e.sinks = append(e.sinks, s)
	if claim != nil {
		e.claims = append(e.claims, claim)
	}
	if c.mu.launching || !c.dueLocked() {
		c.mu.Unlock()
		return nil
	}
	if c.mu.lastCount > 1 { // a single writer has nobody to yield to, and would only wake an idle thread
		c.mu.launching = true
		c.mu.Unlock()
		runtime.Gosched() // lets concurrent submitters add their commands to the entry first
		c.mu.Lock()
	}
	c.launchLocked()
	c.mu.Unlock()
	return nil
}

// A command overtakes a backlog of at least backlogBytes whose commands are on average expressRatio times as large.
const (
	backlogBytes = 256 << 10
	expressRatio = 8
)

// contendedEntries is how many entries after an express entry are limited to half the size. An express entry still
// waits for the entry in flight, so smaller entries shorten that wait.
const contendedEntries = 16

// entryLocked returns the entry to which a command of the given size and work must be appended.
func (c *coalescer) entryLocked(size, work int) (*entry, error) {
	weight, backlog := size+work, c.mu.bytes+c.mu.work
	switch {
	case c.mu.closed:
		return nil, contract.ErrStopping
	case backlog >= backlogBytes && weight*expressRatio <= backlog/c.mu.commands && (c.mu.express == nil || c.mu.express.fits(weight, contract.MaxEntryBytes)):
		if c.mu.express == nil {
			c.mu.express = c.newEntryLocked(size)
		}
		return c.mu.express, nil
	case c.mu.bytes+size > contract.MaxQueuedBytes:
		return nil, contract.ErrBusy
	}
	limit := contract.MaxEntryBytes
	if c.mu.contended > 0 {
		limit /= 2
	}
	if n := len(c.mu.waiting); n == 0 || !c.mu.waiting[n-1].fits(weight, limit) {
		c.mu.waiting = append(c.mu.waiting, c.newEntryLocked(size))
	}
	c.mu.bytes += size
	c.mu.work += work
	c.mu.commands++
	return c.mu.waiting[len(c.mu.waiting)-1], nil
}

// maxSpareBytes limits the capacity that a new entry reserves for later commands.
const maxSpareBytes = 32 << 10

// newEntryLocked returns an entry with capacity for a command, and for as many more of its size as the last entry had. Raft keeps
// its buffer in the log cache, so it is never reused.
func (c *coalescer) newEntryLocked(size int) *entry {
	const headerBytes = 16
	commands := 1 + min(c.mu.lastCount, maxSpareBytes/max(size, 1))
	return &entry{data: c.header(make([]byte, 0, headerBytes+commands*size)), sinks: make([]forward.Sink, 0, commands)}
}

func (e *entry) fits(weight, limit int) bool { return len(e.data)+e.work+weight <= limit }

// nextLocked removes the entry that is launched next. It returns nil if no command waits.
func (c *coalescer) nextLocked() *entry {
	if e := c.mu.express; e != nil && (!c.mu.overtook || len(c.mu.waiting) == 0) {
		c.mu.express, c.mu.overtook, c.mu.contended = nil, true, contendedEntries
		return e
	}
	if len(c.mu.waiting) == 0 {
		return nil
	}
	e := c.mu.waiting[0]
	c.mu.waiting[0] = nil
	c.mu.waiting, c.mu.overtook, c.mu.contended = c.mu.waiting[1:], false, max(c.mu.contended-1, 0)
	c.mu.bytes -= len(e.data)
	c.mu.work -= e.work
	if c.mu.commands -= len(e.sinks); c.mu.commands == 0 {
		c.mu.waiting, c.mu.bytes = nil, 0
	}
	return e
}

// dueLocked reports whether a waiting entry may be launched now. If only time has to pass, it starts the timer.
func (c *coalescer) dueLocked() bool {
	if c.mu.closed || len(c.mu.waiting) == 0 && c.mu.express == nil {
		return false
	}
	interval, ok := c.pace.interval(len(c.mu.inFlight), len(c.mu.waiting) > 1)
	if !ok || interval == 0 {
		return ok
	}
	wait := interval - time.Since(c.mu.launched)
	if wait > 0 && c.mu.timer == nil {
		c.mu.timer = time.AfterFunc(wait, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.mu.timer = nil
			c.launchLocked()
		})
	}
	return wait <= 0
}

// launchLocked passes the entries that are due to raft.
func (c *coalescer) launchLocked() {
	c.mu.launching = false
	for c.dueLocked() {
		e := c.nextLocked()
		c.mu.launched = time.Now()
		c.mu.lastCount = len(e.sinks)
		kv.StampBatch(e.data, c.timeOfDay())
		c.mu.inFlight = append(c.mu.inFlight, e)
		c.mu.futures = append(c.mu.futures, proposal{e, c.apply(e.data)})
		c.stats.entry(len(e.sinks), len(e.data))
	}
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// complete is called by the state machine for every applied entry, and replies to the commands of one that was built here.
func (c *coalescer) complete(data []byte, results []kv.Result) {
	c.mu.Lock()
	e := c.removeLocked(func(e *entry) bool { return &e.data[0] == &data[0] })
	if e != nil {
		c.launchLocked() // first, so that the disk works while the replies are sent
	}
	c.mu.Unlock()
	if e != nil {
		e.reply(results)
	}
}

// removeLocked removes the matching entry in flight and marks it as completed. It returns nil if there is no match.
func (c *coalescer) removeLocked(match func(*entry) bool) *entry {
	for i, e := range c.mu.inFlight {
		if match(e) {
			c.mu.inFlight = append(c.mu.inFlight[:i], c.mu.inFlight[i+1:]...)
			e.completed = true
			return e
		}
	}
	return nil
}

func (e *entry) reply(results []kv.Result) {
	if len(results) != len(e.sinks) {
		// The results cannot be matched to the commands, so a client could receive the wrong one.
		e.fail(forward.Unknown)
		return
	}
	e.releaseClaims()
	reply := forward.Reply{Outcome: forward.OK}
	for i := range e.sinks {
		reply.Result = results[i]
		e.sinks[i].Send(&reply)
	}
}

func (e *entry) releaseClaims() {
	for _, claim := range e.claims {
		claim.Release()
	}
}

func (e *entry) fail(out forward.Outcome) {
	e.releaseClaims()
	reply := forward.Reply{Outcome: out}
	for i := range e.sinks {
		e.sinks[i].Send(&reply)
	}
}

// reap fails the entries that raft abandons, until stop is closed. Raft has shut down by then without completing the
// futures in its queues, so reap fails those too.
func (c *coalescer) reap(stop <-chan struct{}) {
	go c.listen(stop)
	<-stop
	c.mu.Lock()
	inFlight := c.mu.inFlight
	c.mu.inFlight = nil
	for _, e := range inFlight {
		e.completed = true
	}
	c.mu.Unlock()
	for _, e := range inFlight {
		e.fail(forward.Unknown)
	}
}

// listen waits for raft's futures in order. It returns when stop is closed, or never if raft abandoned the next future.
func (c *coalescer) listen(stop <-chan struct{}) {
	var futures []proposal
	for {
		c.mu.Lock()
		futures, c.mu.futures = c.mu.futures, futures[:0]
		c.mu.Unlock()
		for i, f := range futures {
			c.reapOne(f)
			futures[i] = proposal{}
		}
		if len(futures) > 0 {
			continue
		}
		select {
		case <-c.wake:
		case <-stop:
			return
		}
	}
}

func (c *coalescer) reapOne(f proposal) {
	err := f.future.Error()
	c.mu.Lock()
	completed := f.entry.completed
	if !completed {
		c.removeLocked(func(e *entry) bool { return e == f.entry })
		c.launchLocked()
	}
	c.mu.Unlock()
	switch {
	case completed:
	case err == nil:
		// The entry was applied, but complete did not recognize its buffer because raft copied it.
		results, _ := f.future.Response().([]kv.Result) // without results the outcome is unknown
		f.entry.reply(results)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		f.entry.fail(forward.NotLeader) // it never entered the log
	default:
		f.entry.fail(forward.Unknown)
	}
}

// close fails the waiting commands and refuses new ones.
func (c *coalescer) close() {
	c.mu.Lock()
	c.mu.closed = true
	waiting := c.mu.waiting
	if c.mu.express != nil {
		waiting = append(waiting, c.mu.express)
	}
	c.mu.waiting, c.mu.express, c.mu.bytes, c.mu.work, c.mu.commands = nil, nil, 0, 0, 0
	c.mu.Unlock()
	for _, e := range waiting {
		e.fail(forward.NotLeader)
	}
}

const (
	// minInterval is the shortest time between entries that overlap. On a faster network, overlapping entries only get smaller.
	minInterval = time.Millisecond
	// entriesPerTrip is how many entries start within one round trip. A write waits for at most that fraction of it.
	entriesPerTrip = 16
	// maxInFlight leaves room in raft's apply queue for its other users, so that submitting an entry never blocks.
	maxInFlight = raftnet.BatchEntries - 8
)

// pacing decides when the leader starts a log entry while earlier ones are in flight.
type pacing struct {
	least, most int                  // up to `least` entries may always be in flight, and never more than `most`
	roundTrip   func() time.Duration // to a majority
}

func newPacing(o *Options, roundTrip func() time.Duration) pacing {
	// Entries in flight must stay in the log cache, which is sized by the available memory.
	return pacing{least: o.Timing.EntriesInFlight, most: min(maxInFlight, logCacheEntries(o.Memory)/2), roundTrip: roundTrip}
}

// interval returns how long after the previous entry the next one may start. full means that the next entry has reached
// its size limit. ok is false if the next entry must wait for an entry to complete.
func (p pacing) interval(inFlight int, full bool) (interval time.Duration, ok bool) {
	if inFlight < p.least {
		return 0, true
	}
	if inFlight >= p.most {
		return 0, false
	}
	switch trip := p.roundTrip(); {
	case trip < minInterval:
		return 0, false
	case full:
		return 0, true
	default:
		return max(trip/entriesPerTrip, minInterval), true
	}
}
