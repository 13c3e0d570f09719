// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import (
	"container/heap"
	"container/list"
	"maps"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

const (
	// credit is how far a client that has been idle is ahead of the busy ones. Work up to this length overtakes all backlogs.
	credit = 25 * time.Millisecond
	// idleAccounts is about how many accounts without work are remembered. To be forgotten gains a client little more than credit.
	idleAccounts = 4096
)

// A queue decides whose turn is next. It has no clock and no lock. Its accounts form a tree, whose leaves hold the tickets:
//
//	root ── kind of work ── token, or host without a token ── host
type queue struct {
	root     account
	accounts map[accountKey]*account
	tickets  int    // that wait or run
	arrivals uint64 // orders the accounts that have used the same time
}

type accountKey struct {
	parent *account
	kind   Kind
	client budget.Client
}

// An urgency orders the work of one host.
type urgency uint8

const (
	running   urgency = iota // it has just had a turn
	continued                // it holds memory from earlier work
	fresh
	urgencies // their number
)

// An account is the time that some work has used.
type account struct {
	parent  *account
	kind    Kind
	used    time.Duration
	tickets int // in or below it, which wait or run
	waiting int // of those; Invariant: it is in parent.ready unless this is 0
	index   int // in parent.ready
	arrival uint64

	ready accountHeap   // the children with waiting tickets
	clock time.Duration // the most that a child had used when it was next
	// A leaf has its tickets by urgency, each in the order of arrival.
	waiters [urgencies]list.List
}

// first returns the next ticket of a leaf that has any.
func (a *account) first() *ticket {
	for u := running; ; u++ {
		if e := a.waiters[u].Front(); e != nil {
			t, _ := e.Value.(*ticket)
			return t
		}
	}
}

func (a *account) precedes(b *account) bool {
	if a.used != b.used {
		return a.used < b.used
	}
	return a.arrival < b.arrival
}

// child returns an account below parent, and creates it if necessary.
func (q *queue) child(parent *account, kind Kind, client budget.Client) *account {
	key := accountKey{parent, kind, client}
	a := q.accounts[key]
	if a == nil {
		if q.accounts == nil {
			q.accounts = map[accountKey]*account{}
		}
		a = &account{parent: parent, kind: kind, used: parent.clock - credit}
		q.accounts[key] = a
	}
	return a
}

// attach gives a ticket the account of its client.
func (q *queue) attach(t *ticket) {
	group := q.child(q.child(&q.root, t.kind, budget.Client{}), t.kind, t.client.Group())
	t.account = q.child(group, t.kind, t.client)
	q.tickets++
	for a := t.account; a != nil; a = a.parent {
		a.tickets++
	}
}

// release reverses attach, for a ticket that does not wait.
func (q *queue) release(t *ticket) {
	for a := t.account; a != nil; a = a.parent {
		a.tickets--
	}
	t.account = nil
	q.tickets--
	if len(q.accounts) > idleAccounts+4*q.tickets {
		maps.DeleteFunc(q.accounts, func(_ accountKey, a *account) bool { return a.tickets == 0 })
	}
}

// push makes a ticket wait.
func (q *queue) push(t *ticket) {
	if t.account == nil {
		q.attach(t)
	}
	t.waiting = t.account.waiters[t.urgency].PushBack(t)
	q.arrivals++
	for a := t.account; a.parent != nil; a = a.parent {
		a.waiting++
		if a.waiting == 1 {
			a.used, a.arrival = max(a.used, a.parent.clock-credit), q.arrivals
			heap.Push(&a.parent.ready, a)
		}
	}
}

// remove reverses push.
func (q *queue) remove(t *ticket) {
	t.account.waiters[t.urgency].Remove(t.waiting)
	t.waiting = nil
	for a := t.account; a.parent != nil; a = a.parent {
		a.waiting--
		if a.waiting == 0 {
			heap.Remove(&a.parent.ready, a.index)
		}
	}
}

// eligible is which work may have the next turn.
type eligible struct {
	decoding bool
	backlog  bool // also work without a head start
}

func (e eligible) includes(kind *account) bool {
	return (e.decoding || kind.kind != decoding) && (e.backlog || kind.hasHeadStart())
}

// hasHeadStart reports whether the next ticket below an account belongs to a group or a host that has credit left.
func (a *account) hasHeadStart() bool {
	for ; len(a.ready) > 0; a = a.ready[0] {
		if a.ready[0].used < a.clock {
			return true
		}
	}
	return false
}

// next returns the waiting ticket whose turn it is, or nil. It passes over the kinds whose next work is not eligible.
func (q *queue) next(e eligible) *ticket {
	var a *account
	for _, kind := range q.root.ready {
		if e.includes(kind) && (a == nil || kind.precedes(a)) {
			a = kind
		}
	}
	if a == nil {
		return nil
	}
	for {
		a.parent.clock = max(a.parent.clock, a.used)
		if len(a.ready) == 0 {
			return a.first()
		}
		a = a.ready[0]
	}
}

// charge records the time that a ticket has used.
func (q *queue) charge(t *ticket, used time.Duration) {
	for a := t.account; a.parent != nil; a = a.parent {
		a.used += used
		if a.waiting > 0 {
			heap.Fix(&a.parent.ready, a.index)
		}
	}
}

// shorter reports whether client a has fewer computations than b, apart from one that might move from b to a.
func (q *queue) shorter(a, b budget.Client) bool {
	groupA, hostA := q.computations(a)
	groupB, hostB := q.computations(b)
	if a.Group() != b.Group() {
		return groupA+1 < groupB
	}
	return hostA+1 < hostB
}

// computations returns how many computations of a client's group and of its host wait or run.
func (q *queue) computations(c budget.Client) (ofGroup, ofHost int) {
	kind := q.accounts[accountKey{parent: &q.root, kind: computation}]
	group := q.accounts[accountKey{kind, computation, c.Group()}]
	if group == nil {
		return 0, 0
	}
	if host := q.accounts[accountKey{group, computation, c}]; host != nil {
		ofHost = host.tickets
	}
	return group.tickets, ofHost
}

// An accountHeap implements heap.Interface. Its first account has used the least time.
type accountHeap []*account

func (h *accountHeap) Len() int { return len(*h) }

func (h *accountHeap) Less(i, j int) bool { return (*h)[i].precedes((*h)[j]) }

func (h *accountHeap) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].index, all[j].index = i, j
}

func (h *accountHeap) Push(x any) {
	a, _ := x.(*account)
	a.index = len(*h)
	*h = append(*h, a)
}

func (h *accountHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return a
}
