// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import (
	"container/list"
	"sync"
)

// A Cost is an amount of each resource.
type Cost struct {
	Bytes       int64
	Descriptors int
	// Cap, unless it is nil, is charged with one place.
	Cap *Cap
}

// The dimensions of a Cost, in the order in which they are checked.
const (
	places = iota
	memory
	descriptors
	dimensions // their number
)

// amount returns the cost in one dimension.
func (c Cost) amount(dimension int) int64 {
	switch {
	case dimension == memory:
		return c.Bytes
	case dimension == descriptors:
		return int64(c.Descriptors)
	case c.Cap != nil:
		return 1
	}
	return 0
}

// A Kind is the purpose of a holding.
type Kind uint8

// The kinds of holding. A client that must give up descriptors loses its oldest Connection or Handshake first.
const (
	Connection Kind = iota
	Handshake
	Request
	Response
	Watch
	Check
	View
	kinds // their number
)

// headroom is the denominator of the part of a resource that is left to groups that hold little.
const headroom = 16

// claimHeadroom replaces headroom for holdings that last.
const claimHeadroom = headroom / 2

// A demand is what a holding is to become.
type demand struct {
	kind     Kind
	cost     Cost
	granted  Cost // what does not exceed it is not checked
	headroom int64
	quiet    bool // a refusal is not recorded
	arriving bool // see Admit
}

// A resource is what a ledger divides: memory, descriptors, or the places of a Cap. The ledger's mutex guards it.
type resource struct {
	id          int // its index in the shares of an account or a group
	limit, used int64
	reasons     reasons
	groups      ranking[*groupShare] // those that have something to evict
	patient     bool                 // see CapOptions
	favored     map[Client]bool      // see Cap.Favor
}

// A Ledger records what each client holds. It is safe for concurrent use. A nil Ledger admits everything.
type Ledger struct {
	report func(*Refusal)

	mu struct {
		sync.Mutex
		memory, descriptors resource
		resources           int // their number, with the caps
		groups              map[Client]*group
		accounts            map[Client]*account
		remembered          list.List         // the accounts without holdings, oldest first
		due                 ranking[*Holding] // the busy connections, by when to check them again
		turn                uint64
		totals              Totals
	}
}

// New returns a ledger with the given limits, of which 0 is unlimited. report, unless it is nil, is called for each
// refusal and eviction, without a lock.
func New(limit Cost, report func(*Refusal)) *Ledger {
	l := &Ledger{report: report}
	l.mu.groups = map[Client]*group{}
	l.mu.accounts = map[Client]*account{}
	l.mu.descriptors.id = 1
	l.mu.resources = 2
	l.SetLimit(limit)
	return l
}

// SetLimit changes the limits. A lower limit evicts nothing until a client needs more.
func (l *Ledger) SetLimit(limit Cost) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.memory.limit = limit.Bytes
	l.mu.memory.reasons = reasonsOf(outOfMemory(limit.Bytes))
	l.mu.descriptors.limit = int64(limit.Descriptors)
	l.mu.descriptors.reasons = reasonsOf(outOfDescriptors(limit.Descriptors))
}

// resourceOf returns the resource of a dimension in which a cost is not zero.
func (l *Ledger) resourceOf(cost Cost, dimension int) *resource {
	switch dimension {
	case memory:
		return &l.mu.memory
	case descriptors:
		return &l.mu.descriptors
	}
	return &cost.Cap.resource
}

// Hold charges a client until the holding is released. The error is a *Refusal.
//
// evict must make the owner free what it holds. It is nil if that is impossible. It is called at most once, by the
// goroutine of another call that needs room, and possibly before Hold returns or just after Release. It must
// not block, so it must not take a lock that is held during any of those calls.
func (l *Ledger) Hold(c Client, k Kind, cost Cost, evict func()) (*Holding, error) {
	return l.hold(c, demand{kind: k, cost: cost, headroom: headroom}, evict, nil)
}

// TryHold is Hold for a caller that has an alternative. A refusal is not recorded.
func (l *Ledger) TryHold(c Client, k Kind, cost Cost, evict func()) (*Holding, error) {
	return l.hold(c, demand{kind: k, cost: cost, headroom: headroom, quiet: true}, evict, nil)
}

// Admit is TryHold for a new connection, which can be replaced whenever it waits for its client. Its token is not known yet, so
// it evicts nothing that is busy unless its address holds little.
func (l *Ledger) Admit(c Client, k Kind, cost Cost, conn Conn) (*Holding, error) {
	return l.hold(c, demand{kind: k, cost: cost, headroom: headroom, quiet: true, arriving: true}, conn.Evict, conn)
}

func (l *Ledger) hold(c Client, d demand, evict func(), conn Conn) (*Holding, error) {
	if l == nil {
		return nil, nil
	}
	h := &Holding{ledger: l, evict: evict, conn: conn}
	h.due.item = h
	for dimension := range dimensions {
		h.ranks[dimension].item = h
	}
	l.mu.Lock()
	if err := l.grantAndUnlock(h, l.accountLocked(c), d); err != nil {
		return nil, err
	}
	return h, nil
}

// Held returns the memory and the descriptors that a client holds. For the group of a token, that is the sum of all hosts.
func (l *Ledger) Held(c Client) Cost {
	if l == nil {
		return Cost{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.mu.groups[c]; g != nil {
		return Cost{Bytes: g.share(&l.mu.memory).held, Descriptors: int(g.share(&l.mu.descriptors).held)}
	}
	if a := l.mu.accounts[c]; a != nil {
		return l.heldLocked(a)
	}
	return Cost{}
}

func (l *Ledger) heldLocked(a *account) Cost {
	return Cost{Bytes: a.share(&l.mu.memory).held, Descriptors: int(a.share(&l.mu.descriptors).held)}
}

// Record counts a refusal, an eviction or a drop for its client, and reports it for the metrics, the log and the status. The
// ledger records its own decisions, and every other limit of a node must call Record. It returns a copy of the refusal that
// names the client. Recording that copy again has no effect.
func (l *Ledger) Record(c Client, r *Refusal) *Refusal {
	if l == nil || r.recorded {
		return r
	}
	r = r.of(c)
	l.record(r, false)
	return r
}

func (l *Ledger) record(r *Refusal, eviction bool) {
	l.mu.Lock()
	a := l.accountLocked(r.client)
	switch {
	case eviction:
		a.evictions++
		l.mu.totals.Evictions++
	case r.Severity != Tolerated && r.Severity != Quota:
		a.refusals++
		l.mu.totals.Refusals++
	}
	if r.Severity == Overload || r.Severity == Crowding || r.Severity == Exhaustion {
		l.mu.totals.Shortages++
	}
	l.retireLocked(a)
	l.mu.Unlock()
	if l.report != nil {
		l.report(r)
	}
}

// grantAndUnlock charges a holding to an account if it fits.
func (l *Ledger) grantAndUnlock(h *Holding, to *account, d demand) error {
	from := h.account.Load()
	if from != nil {
		l.detachLocked(h)
	}
	victims, refusal := l.makeRoomLocked(to, &d)
	switch {
	case refusal == nil:
		l.attachLocked(h, to, d.kind, d.cost)
		if from == nil && h.conn != nil {
			l.mu.due.set(&h.due, 1, 0)
		}
	case from != nil:
		l.attachLocked(h, from, h.kind, h.cost)
	}
	l.retireLocked(to)
	if from != nil {
		l.retireLocked(from)
	}
	for _, v := range victims {
		v.holding.evicted.Store(v.reason.of(v.holding.account.Load().client))
		l.endLocked(v.holding)
	}
	l.mu.Unlock()

	for _, v := range victims {
		v.holding.evict()
		l.record(v.holding.evicted.Load(), true)
	}
	switch {
	case refusal == nil:
		return nil
	case d.quiet:
		return refusal
	}
	return l.Record(to.client, refusal)
}

// attachLocked starts counting a holding.
func (l *Ledger) attachLocked(h *Holding, a *account, k Kind, cost Cost) {
	l.mu.turn++
	h.kind = k
	h.cost = cost
	h.turn = l.mu.turn
	h.account.Store(a)
	l.countLocked(h, 1)
}

// detachLocked stops counting a holding, which still refers to its account.
func (l *Ledger) detachLocked(h *Holding) { l.countLocked(h, -1) }

// endLocked forgets a holding that is detached.
func (l *Ledger) endLocked(h *Holding) {
	l.mu.due.set(&h.due, 0, 0)
	l.retireLocked(h.account.Swap(nil))
}

func (l *Ledger) countLocked(h *Holding, sign int) {
	a := h.account.Load()
	if a.remembered != nil {
		l.mu.remembered.Remove(a.remembered)
		a.remembered = nil
	}
	h.attached = sign > 0
	a.holdings += sign
	a.byKind[h.kind] += sign
	for dimension := range dimensions {
		amount := int64(sign) * h.cost.amount(dimension)
		if amount == 0 {
			continue
		}
		r := l.resourceOf(h.cost, dimension)
		s := a.share(r)
		s.held += amount
		s.group.held += amount
		r.used += amount
		r.rank(s, h, dimension)
	}
}
