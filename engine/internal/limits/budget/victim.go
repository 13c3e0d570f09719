// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import "time"

// A Standing is whether a connection waits for its client, and has done so for long enough to be replaced.
type Standing uint8

// The standings. A client loses the connections with the highest first.
const (
	// Busy is a connection that is in use, or was so a moment ago.
	Busy Standing = iota
	// Idle is one between two requests. Its client may be about to send a write.
	Idle
	// Stalled is one whose request makes no progress.
	Stalled
	standings // their number
)

// A Conn is a connection as the ledger sees it.
type Conn interface {
	// Evict is like the function of that name in Hold.
	Evict()
	// Standing returns the connection's standing and since when it has been waiting. With Busy, it returns the earliest time at
	// which it may have another. The ledger calls it only during a shortage, from any goroutine and with its mutex held.
	Standing(now time.Time) (Standing, time.Time)
}

// A victim is a holding that is detached in order to be evicted.
type victim struct {
	holding *Holding
	reason  *Refusal
}

// An applicant is a client that needs more of a resource.
type applicant struct {
	*share
	amount int64
	// mayEvictBusy is false if it may only replace connections that wait for their clients.
	mayEvictBusy bool
}

// victim decides who loses a connection or a request, on every port. It returns nil if the applicant must be refused.
//
// The heaviest host of the heaviest group loses, or else the heaviest host of the applicant's own group, or else the applicant.
// Something busy is taken only from one that holds more than the applicant would, so that two clients never evict each other in
// turn. A connection that waits for its client is also taken from one that holds as much as the applicant does.
func (r *resource) victim(a applicant) *Holding {
	if len(r.groups) == 0 {
		return nil
	}
	loses := func(h *Holding, held, own int64) bool {
		if h.standing != Busy {
			return held >= own
		}
		return a.mayEvictBusy && held > own+a.amount
	}
	heaviest := r.groups.first()
	next := heaviest.hosts.first().victims.first()
	switch {
	case r.patient && next.standing == Busy:
		return nil
	case r.patient, heaviest != a.group && loses(next, heaviest.held, a.group.held):
		return next
	case len(a.group.hosts) == 0:
		return nil
	}
	if host := a.group.hosts.first(); loses(host.victims.first(), host.held, a.held) {
		return host.victims.first()
	}
	if len(a.victims) > 0 && a.victims.first().standing != Busy {
		return a.victims.first()
	}
	return nil
}

// rank updates the places of a holding, its host and its group after a change. Among equally heavy hosts or groups, the one
// whose next victim has the highest standing is first, and then the one whose next victim is the oldest.
func (r *resource) rank(s *share, h *Holding, dimension int) {
	weight, turn := h.priority(dimension)
	s.victims.set(&h.ranks[dimension], weight, turn)
	g := s.group
	weight, turn = 0, 0
	if len(s.victims) > 0 {
		weight, turn = r.weigh(s.held, s), s.victims[0].turn
	}
	g.hosts.set(&s.rank, weight, turn)
	weight, turn = 0, 0
	if len(g.hosts) > 0 {
		weight, turn = r.weigh(g.held, g.hosts.first()), g.hosts[0].turn
	}
	r.groups.set(&g.rank, weight, turn)
}

// weigh returns the positive weight of a host or a group, whose next victim would be one of next.
func (r *resource) weigh(held int64, next *share) int64 {
	if held <= favoredPlaces && r.favored != nil && r.favored[next.client] {
		held = 0
	}
	return 1 + held*int64(standings) + int64(next.victims.first().standing)
}

// priority orders the holdings of one client for eviction: by their standing, and then the largest or the oldest. The weight is
// 0 for one that cannot be evicted.
func (h *Holding) priority(dimension int) (weight int64, turn uint64) {
	const aboveAnySize = 1 << 60
	pinned := dimension != places && h.cost.Cap != nil && h.cost.Cap.pinned
	switch {
	case !h.attached || h.evict == nil || pinned:
		return 0, 0
	case h.standing != Busy:
		return aboveAnySize + int64(h.standing), turnAt(h.since)
	case dimension == memory:
		return h.cost.Bytes, h.turn
	case h.kind == Connection || h.kind == Handshake:
		return 2, h.turn
	}
	return 1, h.turn
}

func turnAt(t time.Time) uint64 { return uint64(max(t.UnixNano(), 0)) }

// makeRoomLocked detaches the holdings that must be evicted for a cost to fit. If it refuses, it evicts nothing.
func (l *Ledger) makeRoomLocked(a *account, d *demand) (victims []victim, _ *Refusal) {
	var now time.Time // zero until something does not fit
	for dimension := range dimensions {
		amount := d.cost.amount(dimension)
		isNewCap := dimension == places && d.cost.Cap != d.granted.Cap
		if amount == 0 || (amount <= d.granted.amount(dimension) && !isNewCap) {
			continue
		}
		r := l.resourceOf(d.cost, dimension)
		s, limit := a.share(r), r.limit
		heavy := !r.patient && s.group.held > 0 && s.group.held+amount > limit/64
		if heavy {
			limit -= limit / d.headroom
		}
		for limit > 0 && r.used+amount > limit {
			if now.IsZero() {
				now = time.Now()
				l.checkDueLocked(now)
			}
			h := r.victim(applicant{share: s, amount: amount, mayEvictBusy: !heavy || !d.arriving})
			switch {
			case h == nil:
				for _, v := range victims {
					l.countLocked(v.holding, 1)
				}
				return nil, r.reasons.refused
			case h.standing == Busy:
				victims = append(victims, victim{h, r.reasons.evicted})
			case l.checkLocked(h, now):
				continue
			default:
				victims = append(victims, victim{h, r.reasons.replaced})
			}
			l.detachLocked(h)
		}
	}
	return victims, nil
}

// checkDueLocked updates the standing of the busy connections that may have another by now. Connections do not report each
// request, which would make them contend for the mutex. Each names its next check instead, so a burst of applicants does not
// search all connections once for each.
func (l *Ledger) checkDueLocked(now time.Time) {
	for len(l.mu.due) > 0 && l.mu.due[0].turn <= turnAt(now) {
		l.checkLocked(l.mu.due.first(), now)
	}
}

// checkLocked updates the standing of a connection, and reports whether it has changed.
func (l *Ledger) checkLocked(h *Holding, now time.Time) bool {
	standing, at := h.conn.Standing(now)
	if standing == Busy {
		l.mu.due.set(&h.due, 1, max(turnAt(at), turnAt(now)+1))
		at = time.Time{}
	} else {
		l.mu.due.set(&h.due, 0, 0)
	}
	if standing == h.standing && at.Equal(h.since) {
		return false
	}
	h.standing = standing
	h.since = at
	if h.attached {
		l.detachLocked(h)
		l.countLocked(h, 1)
	}
	return true
}
