// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cpugate shares a node's CPUs among its clients, and keeps their work from delaying writes and raft.
//
// Go has no priorities: every goroutine waits behind all that are runnable. Work whose cost a client controls therefore runs
// only during a turn. There is one turn per CPU, and it lasts for a slice of about a millisecond. Whatever does not pass the
// gate, such as a write or a heartbeat, thus competes with a few goroutines and not with thousands.
//
// The next turn goes to whoever has used the least time: first among the kinds of work, then among tokens, then among the
// hosts that share a token. The work of one host runs in the order of arrival.
//
// [Work] is for computations, and [Pass] for code that may also wait for the network. The gate estimates nothing, refuses
// nothing, and leaves no turn unused while work waits, except for [Decode] and under a CPU quota (quota.go). It starts no
// goroutines.
package cpugate

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

const (
	// slice is the length of a turn.
	slice = time.Millisecond
	// startedPerCPU limits the work of each kind that has had a turn and is unfinished, because it holds memory.
	startedPerCPU = 4
	// yieldsPerWrite is for how many slices after a write the threads that have a turn give way to others.
	yieldsPerWrite = 256
)

// A Kind is a kind of work. The kinds share the CPUs equally, so that a backlog of one does not stop the others.
type Kind uint8

// The kinds of work.
const (
	computation Kind = iota
	// decoding cannot be interrupted, and may take a hundred slices. It gets at most half of the turns, rounded up.
	decoding
	// Transfer is receiving large headers or sending a large response.
	Transfer
	// Handshake is a server's part of a TLS handshake.
	Handshake
	// Query is building and sending a large DNS response.
	Query
	kinds // their number
)

// A Gate gives out the turns of one node. It is safe for concurrent use. A nil Gate delays nothing.
type Gate struct {
	width  int
	queued func()
	yields atomic.Int32 // how many remain

	mu struct {
		sync.Mutex
		queue   queue
		running int              // Invariant: it equals width if work other than decoding waits, unless the gate rests.
		started [kinds]list.List // of tickets, oldest first
		used    time.Duration    // since the last yield
		pacer   *pacer           // nil before FollowQuota
		resting bool             // a timer will give out the free turns
	}
}

// New returns a gate with width concurrent turns. queued, unless it is nil, is called for work that cannot start immediately.
func New(width int, queued func()) *Gate { return &Gate{width: width, queued: queued} }

// NoteWrite reports that the node serves a small write. For a while, the gate's work then yields its CPU after each slice.
//
// A write wakes about ten threads in turn, and the kernel would let each wait behind a busy one for milliseconds. Without writes
// the gate does not yield, because that would also give a part of the node's CPU time to other programs.
func (g *Gate) NoteWrite() {
	if g != nil && g.yields.Load() < yieldsPerWrite {
		g.yields.Store(yieldsPerWrite)
	}
}

// A ticket is the place of one piece of work. The gate's mutex guards its fields.
type ticket struct {
	kind    Kind
	urgency urgency
	client  budget.Client
	shared  *Shared   // determines the client, unless it is nil
	granted chan bool // receives whether to yield, once for each turn; never closed

	account *account      // nil unless it waits or runs
	waiting *list.Element // in its account
	started *list.Element // in Gate.mu.started
	since   time.Time     // the start of its turn
	paced   pacedTurn
}

func newTicket(kind Kind, u urgency, client budget.Client) *ticket {
	return &ticket{kind: kind, urgency: u, client: client, granted: make(chan bool, 1)}
}

// turn ends the ticket's turn if it has one, and waits for the next. If ctx is done, it removes the ticket and fails.
func (g *Gate) turn(ctx context.Context, t *ticket) error {
	if err := ctx.Err(); err != nil {
		g.leave(t)
		return err
	}
	g.mu.Lock()
	continues := t.account != nil
	if continues {
		g.stopLocked(t)
		t.urgency = running
	}
	g.pushLocked(t)
	g.dispatchLocked()
	waits := t.waiting != nil
	g.mu.Unlock()

	if waits && !continues && g.queued != nil {
		g.queued()
	}
	var yields bool
	select {
	case yields = <-t.granted:
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		g.leave(t)
		return err
	}
	if yields {
		yieldThread()
	}
	return nil
}

// yieldsLocked reports whether the next turn starts with a yield.
func (g *Gate) yieldsLocked() bool {
	if g.mu.used < slice || g.yields.Load() <= 0 {
		return false
	}
	g.mu.used = 0
	g.yields.Add(-1)
	return true
}

// pushLocked makes a ticket wait in the queue of its current client.
func (g *Gate) pushLocked(t *ticket) {
	if s := t.shared; s != nil {
		if t.account != nil && t.client != s.client {
			g.mu.queue.release(t)
		}
		t.client, s.ticket = s.client, t
	}
	g.mu.queue.push(t)
}

// leave removes a ticket, which must not be used again. It does nothing if the ticket has left.
func (g *Gate) leave(t *ticket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case t.account == nil:
		return
	case t.waiting != nil:
		g.mu.queue.remove(t)
	default:
		g.stopLocked(t)
	}
	g.mu.queue.release(t)
	if t.started != nil {
		g.mu.started[t.kind].Remove(t.started)
	}
	g.dispatchLocked()
}

// stopLocked ends a turn.
func (g *Gate) stopLocked(t *ticket) {
	used := g.mu.pacer.end(t.paced, time.Since(t.since))
	g.mu.running--
	g.mu.used += used
	g.mu.queue.charge(t, used)
}

// dispatchLocked gives out the free turns.
func (g *Gate) dispatchLocked() {
	for g.mu.running < g.width {
		if len(g.mu.queue.root.ready) == 0 {
			return
		}
		rests := g.restsLocked() && !g.mu.pacer.starves()
		if rests && !g.mu.pacer.lends() {
			return
		}
		t := g.mu.queue.next(eligible{decoding: 2*g.mu.started[decoding].Len() < g.width, backlog: !rests})
		if t == nil {
			return
		}
		if t.started == nil {
			t = g.startLocked(t)
		}
		g.mu.queue.remove(t)
		g.mu.running++
		t.since, t.paced = time.Now(), g.mu.pacer.begin(rests)
		t.granted <- g.yieldsLocked()
	}
}

// startLocked starts a ticket and returns it. If too many have started, it returns the oldest of them that waits, which
// thus runs until it has made room.
func (g *Gate) startLocked(t *ticket) *ticket {
	started := &g.mu.started[t.kind]
	if started.Len() < startedPerCPU*g.width {
		t.started = started.PushBack(t)
		return t
	}
	for e := started.Front(); ; e = e.Next() { // fewer than width are running
		if oldest, _ := e.Value.(*ticket); oldest.waiting != nil {
			return oldest
		}
	}
}

// CPU is the limit of work that has waited for longer than its caller does.
const CPU budget.Limit = "cpu"

// Overdue returns the refusal of such work.
func Overdue(what string, waited time.Duration, remedy string) *budget.Refusal {
	return &budget.Refusal{
		Limit: CPU, Why: fmt.Sprintf("%s waited %v for CPU time, and was dropped", what, waited),
		Next: remedy + ", or give the node more CPUs",
	}
}

// A Caller is on whose behalf the work of a context is done. Any goroutine may call its methods.
type Caller interface {
	Gate() *Gate
	Client() budget.Client
}

type callerKey struct{}

// WithCaller returns a context whose work passes the caller's gate. That of other contexts passes no gate.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// For returns a context whose work passes this gate on behalf of a client.
func (g *Gate) For(ctx context.Context, client budget.Client) context.Context {
	return WithCaller(ctx, fixedCaller{g, client})
}

type fixedCaller struct {
	gate   *Gate
	client budget.Client
}

func (c fixedCaller) Gate() *Gate           { return c.gate }
func (c fixedCaller) Client() budget.Client { return c.client }

// CallerOf returns the caller of a context. If there is none, its gate is nil.
func CallerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(callerKey{}).(Caller); ok {
		return c
	}
	return nobody
}

var nobody Caller = fixedCaller{}
