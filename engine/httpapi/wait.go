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

// How long a client may wait for a change (?index with ?wait). Up to a sixteenth is added, so that clients who began
// together do not all ask again at once.
const (
	defaultWaitTime = 5 * time.Minute
	maxWaitTime     = 10 * time.Minute
	waitJitter      = 16
)

// A patience is for one request that waits for a change, from one look at the answer to the next. nil waits for nothing.
type patience struct {
	handler   *handler
	waiter    Waiter
	replica   Replica // nil if the request needs no leader
	partition string
	q         kv.Query
	after     uint64 // the index that the client has
	seen      uint64 // up to which there was nothing new
	until     time.Time
	over      bool
	recheck   time.Duration // how long to wait at most before the next read; 0 until this node has seen a change
}

// firstRecheck is the first value of patience.recheck, which doubles. A follower can apply a change before the leader
// does. The read that follows then finds nothing new, and no further change has to come.
const firstRecheck = 5 * time.Millisecond

// waits is the patience of a request for q.
func (h *handler) waits(w http.ResponseWriter, p *params, q kv.Query) (*patience, error) {
	return h.patienceOf(w, p, h.waiter, q)
}

// patienceOf is that of a request whose changes waiter tells; nil tells none.
func (h *handler) patienceOf(w http.ResponseWriter, p *params, waiter Waiter, q kv.Query) (*patience, error) {
	if p.index == "" && p.wait == "" {
		return nil, nil //nolint:nilnil // it is what most requests have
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
		return nil, nil //nolint:nilnil // likewise
	}
	if wait <= 0 {
		wait = h.times.Wait
	}
	wait = min(wait, h.times.MaxWait)
	wait += rand.N(wait/waitJitter + 1)
	until := time.Now().Add(wait)
	_ = http.NewResponseController(w).SetWriteDeadline(until.Add(writeTimeout)) // else not a connection, but a test
	var replica Replica
	if _, events := waiter.(news); !events && p.consistency() != Stale { // events arrive by gossip
		replica = h.data.replica
	}
	return &patience{handler: h, waiter: waiter, replica: replica, partition: p.partition, q: q, after: after, seen: after, until: until}, nil
}

// enough tells whether an answer of an index is to be sent.
func (p *patience) enough(index uint64) bool { return p == nil || p.over || index > p.after }

// wait returns when it is time for another look. The error is that of a client that is gone, of a revoked token, or ErrNoLeader:
// a node that is cut off sees no changes, and silence would tell a lock holder that it still has the lock.
func (p *patience) wait(ctx context.Context) error {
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
	return p.handler.admitDuringMigration(ctx, "")
}
