// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import (
	"container/list"
	"sync/atomic"
)

// maxRemembered is the number of clients without holdings whose counters are kept.
const maxRemembered = 1024

// An account is the holdings and counters of one client. The ledger's mutex guards all but client and requests.
type account struct {
	client   Client
	requests atomic.Uint64

	group               *group
	shares              []*share // by resource; see the method
	holdings            int
	byKind              [kinds]int
	refusals, evictions uint64
	remembered          *list.Element // Invariant: nil unless holdings is 0
}

// A group is the accounts of one token, or the account of a client without a token. The ledger's mutex guards it.
type group struct {
	client    Client
	accounts  int
	shares    []*groupShare // by resource; see the method
	forgotten Counters      // of the accounts that it no longer has
}

// A share is what one account holds of one resource.
type share struct {
	client  Client
	group   *groupShare
	held    int64
	victims ranking[*Holding] // the holdings that can be evicted
	rank    rank[*share]
}

// A groupShare is what all accounts of a group hold of one resource.
type groupShare struct {
	held  int64
	hosts ranking[*share] // those that have something to evict
	rank  rank[*groupShare]
}

// share returns the account's share of a resource, and creates it if necessary.
func (a *account) share(r *resource) *share {
	for len(a.shares) <= r.id {
		a.shares = append(a.shares, nil)
	}
	if a.shares[r.id] == nil {
		s := &share{client: a.client, group: a.group.share(r)}
		s.rank.item = s
		a.shares[r.id] = s
	}
	return a.shares[r.id]
}

// share returns the group's share of a resource, and creates it if necessary.
func (g *group) share(r *resource) *groupShare {
	for len(g.shares) <= r.id {
		g.shares = append(g.shares, nil)
	}
	if g.shares[r.id] == nil {
		s := &groupShare{}
		s.rank.item = s
		g.shares[r.id] = s
	}
	return g.shares[r.id]
}

func (a *account) counters() Counters {
	return Counters{Requests: a.requests.Load(), Refusals: a.refusals, Evictions: a.evictions}
}

// accountLocked returns a client's account. The caller must attach a holding to it, or retire it.
func (l *Ledger) accountLocked(c Client) *account {
	if a := l.mu.accounts[c]; a != nil {
		return a
	}
	g := l.mu.groups[c.Group()]
	if g == nil {
		g = &group{client: c.Group()}
		l.mu.groups[g.client] = g
	}
	g.accounts++
	a := &account{client: c, group: g}
	l.mu.accounts[c] = a
	return a
}

// retireLocked makes an account without holdings the newest of the remembered ones, and forgets the oldest.
func (l *Ledger) retireLocked(a *account) {
	switch {
	case a.holdings > 0:
	case a.remembered != nil:
		l.mu.remembered.MoveToBack(a.remembered)
	case l.mu.accounts[a.client] == a: // one eviction of many clients can retire an account again after it was forgotten
		a.remembered = l.mu.remembered.PushBack(a)
		if l.mu.remembered.Len() > maxRemembered {
			oldest, _ := l.mu.remembered.Remove(l.mu.remembered.Front()).(*account)
			l.forgetLocked(oldest)
		}
	}
}

func (l *Ledger) forgetLocked(a *account) {
	a.remembered = nil
	delete(l.mu.accounts, a.client)
	g := a.group
	g.forgotten.add(a.counters())
	g.accounts--
	if g.accounts == 0 {
		delete(l.mu.groups, g.client)
	}
}
