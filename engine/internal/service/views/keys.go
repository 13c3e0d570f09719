// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// clockSlack allows for the numbers of simultaneous pings, which run ahead of the clock. It is in microseconds.
const clockSlack = 1000

var errClock = errors.New("this node's clock has fallen behind the server's")

// keyProgress records how recent the views of keys are. It is guarded by Store.mu.
type keyProgress struct {
	floor              uint64 // a position that includes all that they reflect
	confirmed, applied uint64 // as in viewproto.KeyUpdate
	barrier            bool   // the link is to send a KeyBarrier now
	confirming         int    // reads that wait for one
	served             bool   // the link has received an update
}

// clockLocked returns the present time in the unit of pings. Later pings have greater numbers.
func (s *Store) clockLocked() uint64 {
	return max(s.mu.sent+1, uint64(time.Since(s.epoch).Microseconds())) - 1
}

// acknowledgeKeysLocked records how recent the views of keys are after an update.
func (l *link) acknowledgeKeysLocked(u *viewproto.Update) {
	k := &l.store.mu.keys
	if len(u.Keys.Changes) > 0 {
		k.floor = u.Keys.Position
	}
	if u.Pong <= l.since { // views may still have the streams of an earlier link
		return
	}
	k.applied = u.Keys.Applied
	k.confirmed = max(k.confirmed, min(u.Keys.Confirmed, l.store.clockLocked()))
}

// checkClockLocked rejects a confirmation of the future. It shows that this node's clock has stopped, as in a suspended
// machine, and would later pass for that of requests that it precedes.
func (s *Store) checkClockLocked(u *viewproto.Update) error {
	if u.Keys.Confirmed > s.clockLocked()+clockSlack {
		return errClock
	}
	return nil
}

// refresh requests the current index of a view of keys, with the next ping or barrier.
func (r read) refresh() {
	v := r.view
	if v.key.topic.Kind.HasKeys() && r.mu.keys.served && v.refreshed != r.mu.sent {
		v.refreshed = r.mu.sent
		r.requestLocked(viewproto.Request{Op: viewproto.Refresh, ID: v.id})
	}
}

// confirmKeys returns a state of the view that the leader had at some time after since, or false.
func (r read) confirmKeys(ctx context.Context, since uint64) (Result, bool) {
	k := &r.mu.keys
	if !r.awaitKeys(ctx, func() bool { return k.confirmed > since }) || r.view.stream == nil {
		return Result{}, false
	}
	// A follower can apply a change before the leader does, and a later read at the leader must not return older data. The state
	// is taken first, because a view that keeps changing may always be ahead.
	result := r.view.result()
	return result, r.awaitKeys(ctx, func() bool { return k.applied >= result.Meta.Index })
}

// awaitKeys sends a barrier for keys, unless done already returns true.
func (r read) awaitKeys(ctx context.Context, done func() bool) bool {
	if done() || closed(r.mu.noLeader) {
		return done()
	}
	r.refresh()
	r.mu.keys.barrier = true
	r.mu.keys.confirming++
	defer func() { r.mu.keys.confirming-- }()
	signal(r.send)
	return r.awaitServer(ctx, done)
}
