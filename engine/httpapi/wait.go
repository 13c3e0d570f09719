// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Wait times of a blocking query (?index with ?wait). A jitter of up to one sixteenth is added, so that clients that
// started together do not all return simultaneously.
const (
	defaultWaitTime = 5 * time.Minute
	maxWaitTime     = 10 * time.Minute
	waitJitter      = 16
)

// A blockingQuery holds the state of one blocking query between its reads. A nil *patience stands for a query that does not
// block.
type blockingQuery struct {
	handler   *handler
	waiter    Waiter
	replica   Replica // nil if the request needs no leader
	partition string
	q         kv.Query
	after     uint64 // the client's index
	seen      uint64 // index up to which no change was found
	until     time.Time
	over      bool
	recheck   time.Duration // maximum wait before the next read; 0 until this node has seen a change
}

// firstRecheck is the initial value of blockingQuery.recheck, which doubles after each recheck. A follower can apply a
// change before the leader does. The following read from the leader then finds nothing new, and no further change may
// arrive to wake the query.
const firstRecheck = 5 * time.Millisecond

// newBlockingQuery returns the blocking query state of a request for q, or nil if the request does not block.
func (h *handler) newBlockingQuery(w http.ResponseWriter, p *params, q kv.Query) (*blockingQuery, error) {
	return h.newBlockingQueryOn(w, p, h.waiter, q)
}

// newBlockingQueryOn is like newBlockingQuery, but gets its change notifications from waiter. If waiter is nil, the
// request does not block.
func (h *handler) newBlockingQueryOn(w http.ResponseWriter, p *params, waiter Waiter, q kv.Query) (*blockingQuery, error) {
	if p.index == "" && p.wait == "" {
		return nil, nil //nolint:nilnil // the request does not block
	}
	after, err := strconv.ParseUint(p.index, 10, 64)
	if p.index != "" && err != nil {
		return nil, badRequest("Invalid index")
	}
	wait := h.times.Wait
	if p.wait != "" {
		if wait, err = time.ParseDuration(p.wait); err != nil {
			return nil, badRequest("Invalid wait time")
		}
	}
	if after == 0 || waiter == nil {
		return nil, nil //nolint:nilnil // the request does not block
	}
	if wait <= 0 {
		wait = h.times.Wait
	}
	wait = min(wait, h.times.MaxWait)
	wait += rand.N(wait/waitJitter + 1)
	until := time.Now().Add(wait)
	_ = http.NewResponseController(w).SetWriteDeadline(until.Add(writeTimeout)) // fails only for a test's ResponseWriter
	var replica Replica
	if _, events := waiter.(eventFeed); !events && p.consistency() != Stale { // events arrive by gossip
		replica = h.data.replica
	}
	return &blockingQuery{handler: h, waiter: waiter, replica: replica, partition: p.partition, q: q, after: after, seen: after, until: until}, nil
}

// ready reports whether a result with the given index should be sent to the client.
func (p *blockingQuery) ready(index uint64) bool { return p == nil || p.over || index > p.after }

// wait blocks until the query should be read again. It fails if the client has disconnected, if its token was revoked,
// or with ErrNoLeader. The last case matters because a partitioned node sees no changes, and a lock holder would take
// that as proof that it still holds the lock.
func (p *blockingQuery) wait(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	defer p.handler.afterRevocation(ctx, fail)()
	if p.replica != nil {
		defer p.replica.AfterLeaderLoss(p.partition, func() { fail(ErrNoLeader) })()
	}
	deadline := p.until
	rechecks := p.recheck > 0 && time.Until(deadline) > p.recheck
	if rechecks {
		deadline = time.Now().Add(p.recheck)
	}
	bound, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	seen, err := p.waiter.Changed(bound, p.partition, p.q, p.seen)
	if errors.Is(context.Cause(ctx), ErrNoLeader) {
		return ErrNoLeader
	}
	if errors.Is(context.Cause(ctx), errModeChanged) { // the client may now see less, although the index is the same
		p.over = true
		return nil
	}
	if ctx.Err() != nil {
		return cmp.Or(revoked(ctx), ctx.Err())
	}
	p.seen = max(p.seen, seen)
	switch {
	case err == nil && p.replica != nil:
		p.recheck = firstRecheck
	case rechecks && bound.Err() != nil:
		p.recheck *= 2
	default:
		p.over = err != nil // the wait time has passed, or the node is stopping: the client gets the current state
	}
	return p.handler.admitDuringMigration(ctx, clusterData)
}
