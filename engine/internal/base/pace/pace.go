// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package pace slows down the clients that make a node short of processor time.
//
// Go has neither priorities nor a clock per goroutine. Callers therefore charge an estimate of expensive work, which only has
// to rank the clients. Whether any of them is slowed down, and by how much, follows from a measurement: how late a goroutine
// runs after its timer has fired. While the node keeps up, nobody waits.
package pace

import (
	"container/list"
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/turns"
)

// CPU is the limit that a Pacer refuses with.
const CPU budget.Limit = "cpu"

const (
	// A client is busy from the time that it causes freeWork within one window, until it has caused none for a window.
	freeWork = 20 * time.Millisecond
	window   = time.Second
	// tick is the interval of measurements while a client is busy.
	tick = 5 * time.Millisecond
	// MaxWait is the longest that a response is held back. A client whose work would take longer to pay for is refused.
	MaxWait = 5 * time.Second
	// maxHeaderWork is how much a client may owe for headers. They are parsed as they arrive, and cannot wait for a turn
	// without delaying their own refusal, so all other tasks wait for that work.
	maxHeaderWork = 25 * time.Millisecond
)

// A Lane separates the kinds of work of one client, so that a backlog of one kind does not stop the others.
type Lane uint8

// The lanes.
const (
	Requests Lane = iota
	APIHandshakes
	PeerHandshakes
	DNS
	headers // a part of Requests
	lanes   // their number
)

type key struct {
	client budget.Client
	lane   Lane
}

// An account is the work of a busy client in one lane.
type account struct {
	spent, paid time.Duration // Invariant: paid <= spent
	charged     time.Time     // when spent last grew
	waiters     list.List     // of *waiter, in the order of their marks
}

// A waiter continues when paid has reached its mark.
type waiter struct {
	mark time.Duration
	paid chan struct{} // closed under the pacer's mutex
}

// A Pacer paces the clients of one node. It is safe for concurrent use, and a nil Pacer delays nobody. It has a timer only
// while a client is busy.
type Pacer struct {
	late      func(due time.Time) time.Duration
	unlimited share             // the largest share, which delays nobody
	turns     turns.Queues[key] // of the callers of Admit
	measuring atomic.Bool       // written under the mutex

	mu struct {
		sync.Mutex
		share    share
		recent   map[key]time.Duration // the work of the other clients since started
		started  time.Time
		busy     map[key]*account
		measured time.Time
		others   time.Time // of the latest request of a client that is not busy
		stopped  bool
	}
}

// New returns a pacer that measures the Go scheduler of this process.
func New() *Pacer {
	return NewMeasuring(func(due time.Time) time.Duration {
		runtime.Gosched() // a timer's goroutine runs before those that are already waiting
		return time.Since(due)
	})
}

// NewMeasuring returns a pacer that calls late to learn how late a goroutine runs that became runnable at due.
func NewMeasuring(late func(due time.Time) time.Duration) *Pacer {
	p := &Pacer{late: late, unlimited: share(runtime.GOMAXPROCS(0))}
	p.mu.recent, p.mu.busy = map[key]time.Duration{}, map[key]*account{}
	return p
}

// Stop ends all waits, now and later, so that a node that drains can send its responses.
func (p *Pacer) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.stopped = true
}

// Charge records work that a client has caused.
func (p *Pacer) Charge(c budget.Client, lane Lane, work time.Duration) {
	if p == nil {
		return
	}
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.chargeLocked(key{c, lane}, work, now)
}

func (p *Pacer) chargeLocked(k key, work time.Duration, now time.Time) {
	a := p.mu.busy[k]
	if a == nil {
		if now.Sub(p.mu.started) > window {
			p.mu.recent, p.mu.started = map[key]time.Duration{}, now
		}
		if p.mu.recent[k] += work; p.mu.recent[k] <= freeWork {
			return
		}
		a = &account{}
		p.mu.busy[k] = a
	}
	if a.spent, a.charged = a.spent+work, now; !p.measuring.Load() {
		p.measuring.Store(true)
		p.mu.share, p.mu.measured = p.unlimited, now
		time.AfterFunc(tick, p.measure)
	}
}

// Notice records a request of a client at a peer's address. Unless either is busy, the node then aims at a much shorter delay.
func (p *Pacer) Notice(c, peer budget.Client) {
	if p == nil || !p.measuring.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for lane := range lanes {
		if p.mu.busy[key{c, lane}] != nil || p.mu.busy[key{peer, lane}] != nil {
			return
		}
	}
	p.mu.others = p.mu.measured
}

// Refusal returns why a client's next expensive request must be refused, or nil.
func (p *Pacer) Refusal(c budget.Client) *budget.Refusal {
	if p == nil || !p.measuring.Load() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.aheadLocked(key{c, Requests}, MaxWait) == nil {
		return nil
	}
	return exhausted
}

var exhausted = &budget.Refusal{
	Limit: CPU, Why: fmt.Sprintf("the node is short of CPU time, and this client is more than %v ahead of its share", MaxWait),
	Next: "Send fewer or smaller requests concurrently, or give the node more CPUs",
}

// ChargeHeaders charges the work of parsing large headers to Requests, or returns why they must be refused.
func (p *Pacer) ChargeHeaders(c budget.Client, work time.Duration) *budget.Refusal {
	if p == nil {
		return nil
	}
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.aheadLocked(key{c, Requests}, MaxWait) != nil {
		return exhausted
	}
	if a := p.indebtedLocked(key{c, headers}); a != nil && a.spent-a.paid > maxHeaderWork {
		return tooManyHeaders
	}
	p.chargeLocked(key{c, Requests}, work, now)
	p.chargeLocked(key{c, headers}, work, now)
	return nil
}

var tooManyHeaders = &budget.Refusal{
	Limit: CPU, Why: fmt.Sprintf("the node is short of CPU time, and the headers of this client exceed its share by more than %v of work", maxHeaderWork),
	Next: "Send fewer or smaller headers, or give the node more CPUs",
}

// Delays reports whether Await would wait.
func (p *Pacer) Delays(c budget.Client) bool {
	if p == nil || !p.measuring.Load() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.indebtedLocked(key{c, Requests}) != nil
}

// Await waits until the work of a client's requests so far is within its share, until ctx is done, or for MaxWait.
func (p *Pacer) Await(ctx context.Context, c budget.Client) {
	if p != nil && p.measuring.Load() {
		p.await(ctx, key{c, Requests})
	}
}

// indebtedLocked returns the account of a client that has to wait, or nil.
func (p *Pacer) indebtedLocked(k key) *account { return p.aheadLocked(k, tick) }

// aheadLocked returns the account of a client that is ahead of its share by more than a time, or nil.
func (p *Pacer) aheadLocked(k key, by time.Duration) *account {
	a := p.mu.busy[k]
	if a == nil {
		return nil
	}
	// A measurement waits behind the burst that it has to stop, so one that is overdue already counts.
	now := time.Now()
	s := min(p.mu.share, p.nextShareLocked(now.Sub(p.mu.measured)-tick, now))
	if s < p.unlimited && a.spent-a.paid > s.of(by) {
		return a
	}
	return nil
}

// nextShareLocked returns the share after a measurement that is this late.
func (p *Pacer) nextShareLocked(late time.Duration, now time.Time) share {
	if p.mu.stopped {
		return p.unlimited
	}
	return min(p.mu.share.next(late, now.Sub(p.mu.others) < window), p.unlimited)
}

func (p *Pacer) await(ctx context.Context, k key) {
	p.mu.Lock()
	a := p.indebtedLocked(k)
	if a == nil {
		p.mu.Unlock()
		return
	}
	w := &waiter{mark: a.spent, paid: make(chan struct{})}
	place := a.waiters.PushBack(w)
	p.mu.Unlock()

	timeout := time.NewTimer(MaxWait)
	defer timeout.Stop()
	select {
	case <-w.paid:
		return
	case <-ctx.Done():
	case <-timeout.C:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	a.waiters.Remove(place) // does nothing if it has been removed
}

// Admit waits until it is a client's turn for some work, and then charges it. It fails after timeout, or when ctx is done.
func (p *Pacer) Admit(ctx context.Context, c budget.Client, lane Lane, work, timeout time.Duration) error {
	if p == nil {
		return nil
	}
	k, now := key{c, lane}, time.Now()
	p.mu.Lock()
	free := p.indebtedLocked(k) == nil
	if free {
		p.chargeLocked(k, work, now)
	}
	p.mu.Unlock()
	if free {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	release, err := p.turns.Take(ctx, k, 1)
	if err != nil {
		return err
	}
	defer release()
	if p.await(ctx, k); ctx.Err() != nil {
		return ctx.Err()
	}
	p.Charge(c, lane, work)
	return nil
}

// measure adjusts the share, credits it to the busy clients, and schedules itself again if there are any.
func (p *Pacer) measure() {
	p.mu.Lock()
	due := p.mu.measured.Add(tick)
	p.mu.Unlock()
	late := p.late(due)

	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.share = p.nextShareLocked(late, now)
	for k, a := range p.mu.busy {
		credit := p.mu.share.of(now.Sub(p.mu.measured))
		if p.mu.share == p.unlimited {
			credit = a.spent
		}
		if a.pay(credit); a.paid == a.spent && now.Sub(a.charged) > window {
			delete(p.mu.busy, k)
		}
	}
	if p.mu.measured = now; len(p.mu.busy) == 0 {
		p.measuring.Store(false)
		return
	}
	time.AfterFunc(tick, p.measure)
}

func (a *account) pay(credit time.Duration) {
	a.paid = min(a.paid+credit, a.spent)
	for e := a.waiters.Front(); e != nil; e = a.waiters.Front() {
		w, _ := e.Value.(*waiter)
		if w.mark > a.paid {
			return
		}
		a.waiters.Remove(e)
		close(w.paid)
	}
}
