// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blocking

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Waiter is a Backend that supports blocking queries.
type Waiter interface {
	// Changed blocks until the result of q may have an index greater than after. It returns the index up to which the
	// backend has checked; a caller that finds no change resumes waiting from that index. The error is ctx.Err(), or
	// context.Canceled if the node stops.
	Changed(ctx context.Context, partition string, q kv.Query, after uint64) (seen uint64, err error)
}

// A Query holds the state of one blocking query between its reads. A nil *Query stands for a query that does not block.
type Query struct {
	guard     *authz.Guard
	waiter    Waiter
	replica   authz.Replica // nil if the request needs no leader
	partition string
	q         kv.Query
	after     uint64 // the client's index
	seen      uint64 // index up to which no change was found
	until     time.Time
	over      bool
	recheck   time.Duration // maximum wait before the next read; 0 until this node has seen a change
	// reauthorized means that the wait is over because the ACL settings have changed.
	reauthorized bool
	mode         *acl.Mode // of the last withheld response, or else at the first wait
}

// waitJitter lengthens a wait by up to one sixteenth, so that clients that started together do not return simultaneously.
const waitJitter = 16

// firstRecheck is the initial value of Query.recheck, which doubles after each recheck. A follower can apply a
// change before the leader does. The following read from the leader then finds nothing new, and no further change may
// arrive to wake the query.
const firstRecheck = 5 * time.Millisecond

// Query returns the blocking query state of a request for q, or nil if the request does not block.
func (rd *Reader) Query(w http.ResponseWriter, p *request.Params, q kv.Query) (*Query, error) {
	return rd.QueryOn(w, p, rd.backend, q)
}

// QueryOn is like Query, but gets its change notifications from waiter.
func (rd *Reader) QueryOn(w http.ResponseWriter, p *request.Params, waiter Waiter, q kv.Query) (*Query, error) {
	query, err := rd.parse(w, p, waiter, q)
	if x, served := w.(*watch); served && err == nil {
		x.begin(p, query)
	}
	return query, err
}

// Unreplicated is like QueryOn, for data outside the state machine. Its index does not identify a response, so Serve does not
// compare any.
func (rd *Reader) Unreplicated(w http.ResponseWriter, p *request.Params, waiter Waiter) (*Query, error) {
	return rd.parse(w, p, waiter, kv.Query{})
}

func (rd *Reader) parse(w http.ResponseWriter, p *request.Params, waiter Waiter, q kv.Query) (*Query, error) {
	if p.Index == "" && p.Wait == "" {
		return nil, nil // the request does not block
	}
	after, err := strconv.ParseUint(p.Index, 10, 64)
	if p.Index != "" && err != nil {
		return nil, request.BadRequest("Invalid index")
	}
	wait := rd.node.Times.Wait
	if p.Wait != "" {
		if wait, err = time.ParseDuration(p.Wait); err != nil {
			return nil, request.BadRequest("Invalid wait time")
		}
	}
	if after == 0 {
		return nil, nil // the request does not block
	}
	if wait <= 0 {
		wait = rd.node.Times.Wait
	}
	wait = min(wait, rd.node.Times.MaxWait)
	wait += rand.N(wait/waitJitter + 1)
	until := time.Now().Add(wait)
	_ = http.NewResponseController(w).SetWriteDeadline(until.Add(request.WriteTimeout)) // fails only for a test's ResponseWriter
	var replica authz.Replica
	if p.Consistency() != contract.Stale && !rd.node.Relays {
		replica = rd.backend
	}
	return &Query{guard: rd.guard, waiter: waiter, replica: replica, partition: p.Partition, q: q, after: after, seen: after, until: until}, nil
}

// WithoutLeader lets the query wait while the cluster has no leader, for data that is not replicated.
func (b *Query) WithoutLeader() {
	if b != nil {
		b.replica = nil
	}
}

// Ready reports whether a result with the given index should be sent to the client.
func (b *Query) Ready(index uint64) bool { return b == nil || b.over || index > b.after }

// Changed is like Ready for an index that is not monotonic.
func (b *Query) Changed(index uint64) bool { return b == nil || b.over || index != b.after }

// Wait blocks until the query should be read again. It fails if the client has disconnected, if its token was revoked,
// or with ErrNoLeader. The last case matters because a partitioned node sees no changes, and a lock holder would take
// that as proof that it still holds the lock.
func (b *Query) Wait(ctx context.Context) error {
	if b.mode == nil {
		b.mode = new(authz.ModeOf(ctx))
	}
	if *b.mode != authz.ModeOf(ctx) { // the last read has seen the change before AfterRevocation did
		b.reauthorize()
		return nil
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	defer b.guard.AfterRevocation(ctx, fail)()
	if b.replica != nil {
		defer b.replica.AfterLeaderLoss(b.partition, func() { fail(contract.ErrNoLeader) })()
	}
	deadline := b.until
	rechecks := b.recheck > 0 && time.Until(deadline) > b.recheck
	if rechecks {
		deadline = time.Now().Add(b.recheck)
	}
	bound, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	seen, err := b.waiter.Changed(bound, b.partition, b.q, b.seen)
	if errors.Is(context.Cause(ctx), contract.ErrNoLeader) {
		return contract.ErrNoLeader
	}
	if errors.Is(context.Cause(ctx), authz.ErrModeChanged) {
		b.reauthorize()
		return nil
	}
	if ctx.Err() != nil {
		return cmp.Or(authz.Revoked(ctx), ctx.Err())
	}
	b.seen = max(b.seen, seen)
	switch {
	case err == nil && b.replica != nil:
		b.recheck = firstRecheck
	case rechecks && bound.Err() != nil:
		b.recheck *= 2
	default:
		b.over = err != nil // the wait time has passed, or the node is stopping: the client gets the current state
	}
	return b.guard.AdmitDuringMigration(ctx, 0)
}

// reauthorize ends the wait after a change of the ACL settings. The client may now see less, whatever the index.
func (b *Query) reauthorize() {
	b.over = true
	b.reauthorized = true
}
