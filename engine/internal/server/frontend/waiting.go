// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/budget"
)

// A waitList has the admitted connections that were waiting for their clients at one time, in the order in which they are
// replaced. It is complete for stalledAfter, because a connection that starts to wait later is not replaceable before then.
//
// Connections are accepted one at a time, so a search of all connections for each would delay every new client.
type waitList struct {
	created time.Time
	queues  map[waitQueue][]waiter // oldest first
}

// A waitQueue selects the idle or the stalled connections, of one client or of all.
type waitQueue struct {
	client    budget.Client
	own, idle bool
}

type waiter struct {
	*clientConn
	began time.Time
}

func newWaitList(conns iter.Seq[*clientConn], now time.Time) *waitList {
	var all []waiter
	for cc := range conns {
		if since, ok := cc.waiting(); ok && cc.standing == admitted {
			all = append(all, waiter{cc, since})
		}
	}
	slices.SortFunc(all, func(a, b waiter) int { return a.began.Compare(b.began) })
	l := &waitList{created: now, queues: map[waitQueue][]waiter{}}
	for _, w := range all {
		state, _ := w.current()
		idle := state == http.StateIdle
		for _, q := range []waitQueue{{idle: idle}, {client: w.Client(), own: true, idle: idle}} {
			l.queues[q] = append(l.queues[q], w)
		}
	}
	return l
}

// take removes and returns the connection that has been replaceable the longest, or nil. It prefers a stalled one, because the
// client of an idle one may be about to send a write. If own is set, it considers only the connections of client.
func (l *waitList) take(client budget.Client, own bool, now time.Time) *clientConn {
	if !own {
		client = budget.Client{}
	}
	for _, q := range []waitQueue{{client, own, false}, {client, own, true}} {
		for len(l.queues[q]) > 0 && now.Sub(l.queues[q][0].began) >= stalledAfter {
			w := l.queues[q][0]
			l.queues[q] = l.queues[q][1:]
			if since, ok := w.waiting(); ok && since.Equal(w.began) && w.standing == admitted && (!own || w.Client() == client) {
				return w.clientConn
			}
		}
	}
	return nil
}
