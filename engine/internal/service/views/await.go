// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views

import (
	"context"
	"slices"
	"time"
)

// An ordinary read is relayed as soon as its view is in doubt. A watch waits for its view instead, because a relayed one occupies
// a server until the next change, and all watches of a fleet would arrive while the servers recover from an outage.

const (
	// patience is how long an ordinary read waits for a subscription or a barrier.
	patience = 3 * time.Second
	// syncPatience is how long a read in the mode Stale waits for its server.
	syncPatience = time.Second
)

// isWatch reports whether a query blocks, and prefers no outdated result to waiting for a server.
func (q *Query) isWatch() bool {
	return q.After > 0 && q.StaleIfError == 0 && (q.Mode == Leader || q.MaxAge == 0)
}

// window is how long a watch may be without a leader or a view.
func (s *Store) window() time.Duration { return max(s.cfg.Window, minLeaderLoss) }

// unservedLocked returns since when a read has been without a leader.
func (s *Store) unservedLocked(arrived time.Time) time.Time {
	return slices.MaxFunc([]time.Time{arrived, s.mu.contact, s.mu.presumed}, time.Time.Compare)
}

// awaitServer waits for a response of the server that makes done return true, and reports whether it has arrived.
func (r read) awaitServer(ctx context.Context, done func() bool) bool {
	if done() || !r.query.isWatch() || r.mu.stranded >= strandedTicks {
		return r.await(ctx, patience, done)
	}
	r.mu.watching++
	defer func() { r.mu.watching-- }()
	inOutage := closed(r.mu.noLeader)
	left := r.window() - time.Since(r.unservedLocked(r.arrived))
	if rest := max(time.Until(r.query.Until), patience); rest < left && r.serverIsReady() {
		left = rest
	}
	r.awaitUpdates(ctx, left, r.query.Stop, done)
	// The servers may have returned just before that deadline. A watch that began before the outage gets no more time, because the
	// holder of a lock relies on its failure.
	if inOutage && !done() && r.serverIsReady() {
		r.awaitUpdates(ctx, r.window(), r.query.Stop, done)
	}
	if closed(r.query.Stop) {
		return r.await(ctx, patience, done)
	}
	return done()
}

// serverIsReady is Servers.Ready, which is called without Store.mu.
func (r read) serverIsReady() bool {
	r.mu.Unlock()
	defer r.mu.Lock()
	return r.cfg.Servers.Ready()
}

// await waits for updates until done returns true, and reports whether it does. It gives up if no server is reachable.
func (r read) await(ctx context.Context, limit time.Duration, done func() bool) bool {
	r.awaitUpdates(ctx, limit, nil, func() bool { return done() || !r.reachableLocked(time.Now()) })
	return done()
}

// awaitUpdates returns when over returns true, the view has ended, or stop is closed. It leaves half of the time before the
// deadline of ctx for relaying the request.
func (r read) awaitUpdates(ctx context.Context, limit time.Duration, stop <-chan struct{}, over func() bool) {
	if over() {
		return
	}
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for expired := false; !expired && !over() && r.view.ended.IsZero(); {
		progress := r.mu.progress
		r.mu.Unlock()
		select {
		case <-progress:
		case <-timer.C:
			expired = true
		case <-stop:
			expired = true
		case <-ctx.Done():
			expired = true
		}
		r.mu.Lock()
	}
}
