// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// ErrNoView means that no view can serve a read, which must be relayed to a server.
var ErrNoView = errors.New("no view can serve the request")

// UnconfirmedError is ErrNoView for a blocking query, or for a read in the mode Leader.
type UnconfirmedError struct {
	// Since is when the read arrived, or when the node last had contact with a leader if that is later.
	Since time.Time
}

func (UnconfirmedError) Error() string { return ErrNoView.Error() }

func (UnconfirmedError) Unwrap() error { return ErrNoView }

// Mode is how recent the result of a read must be.
type Mode int

// The modes.
const (
	// Leader includes every write that was acknowledged before the read.
	Leader Mode = iota
	// Stale is as recent as the node's server, if that responds in time.
	Stale
	// Cached is whatever the view holds.
	Cached
)

// A Query describes a read.
type Query struct {
	Topic  viewproto.Topic
	Secret string
	Mode   Mode
	// MaxAge, unless it is 0, changes the mode to Leader if the view is older.
	MaxAge time.Duration
	// StaleIfError is the age up to which the view is served if the leader cannot be reached.
	StaleIfError time.Duration
	// Existing creates no view.
	Existing bool

	// After, unless it is 0, makes the read wait for a greater index, until the time Until or until Stop is closed.
	After uint64
	Until time.Time
	Stop  <-chan struct{}
}

// A Result is the state of a view.
type Result struct {
	*Content

	// Meta has the index of the topic. Consistency is contract.Default if the leader has confirmed the result.
	Meta        contract.Meta
	Consistency contract.Consistency
	Policy      viewproto.Policy
	// Hidden means that the token may not read all instances or keys.
	Hidden bool
}

// Read returns the state of a view. The error is contract.ErrNoLeader if the cluster has lost its leader during the wait of a
// read in the mode Leader, and otherwise ErrNoView.
func (s *Store) Read(ctx context.Context, q *Query) (Result, error) {
	arrived := time.Now()
	s.mu.Lock()
	result, err := s.readLocked(ctx, q, arrived)
	unserved := s.unservedLocked(arrived)
	s.mu.Unlock()
	switch {
	case !errors.Is(err, ErrNoView):
	case q.Mode == Leader && q.isWatch() && time.Since(unserved) >= s.window() && !s.cfg.Servers.Ready():
		err = contract.ErrNoLeader
	case q.Mode == Leader || q.isWatch():
		err = UnconfirmedError{unserved}
	}
	unwatched := q.Existing && q.Topic.Kind.HasKeys() // most keys are not expected to have a view
	if err == nil {
		s.metrics.reads.Add(1)
	} else if ctx.Err() == nil && errors.Is(err, ErrNoView) && !unwatched {
		s.metrics.relayed.Add(1)
	}
	return result, err
}

// A read holds Store.mu, except while it waits.
type read struct {
	*Store

	query   *Query
	view    *view
	arrived time.Time
	arrival uint64 // Store.mu.sent at its start: later pings were sent after it
}

func (s *Store) readLocked(ctx context.Context, q *Query, arrived time.Time) (Result, error) {
	k := key{q.Topic, q.Secret}
	v := s.mu.views[k]
	if v == nil && !q.Existing {
		v = s.createLocked(k, time.Now())
	}
	if v == nil {
		return Result{}, ErrNoView
	}
	if q.Mode == Cached {
		s.mu.cachedRead = arrived
	}
	v.readers++
	defer func() { v.readers, v.used = v.readers-1, time.Now() }()
	r := read{Store: s, query: q, view: v, arrived: arrived, arrival: s.mu.sent}
	since := s.clockLocked()
	if !r.awaitServer(ctx, r.canBegin) {
		return Result{}, ErrNoView
	}
	waited, err := r.awaitChange(ctx, q)
	if err != nil {
		return Result{}, err
	}
	switch {
	case q.Mode != Stale:
	case !waited:
		r.sync(ctx, r.arrival)
	case time.Since(s.sentAt(s.mu.synced)) > tick: // clients with a limit on the age would repeat the read at the leader
		r.sync(ctx, s.mu.sent)
	}
	needsLeader := q.Mode == Leader || q.MaxAge > 0 && time.Since(s.mu.contact) > q.MaxAge
	var result Result
	confirmed := false
	switch {
	case !needsLeader || v.stream == nil:
	case !q.Topic.Kind.HasKeys():
		confirmed = r.confirm(ctx)
	case v.stream.index <= q.After: // the holder of a lock takes the end of the wait as proof that nothing has changed
		result, confirmed = r.confirmKeys(ctx, s.clockLocked())
	default:
		result, confirmed = r.confirmKeys(ctx, since)
	}
	now := time.Now()
	age := now.Sub(s.mu.contact)
	if !r.usable(now) || needsLeader && !confirmed && (q.StaleIfError == 0 || age > q.StaleIfError) ||
		s.cfg.DenyWhenDown && v.grant.Policy != viewproto.PolicyOff && !confirmed && age > silentAfter {
		return Result{}, ErrNoView
	}
	if result.Content == nil {
		result = v.result()
	}
	if !confirmed {
		result.Consistency, result.Meta.LastContact, result.Meta.KnownLeader = contract.Stale, age, s.mu.knownLeader && s.reachableLocked(now)
	}
	return result, nil
}

// canBegin reports whether the view is subscribed, and whether a watch that needs a leader has one.
func (r read) canBegin() bool {
	lacksLeader := r.query.Mode == Leader && r.query.isWatch() && closed(r.mu.noLeader)
	return r.view.stream != nil && r.mu.synced > r.view.created && !lacksLeader
}

// result returns the present state of a view that has a stream.
func (v *view) result() Result {
	return Result{Content: v.stream.content, Meta: contract.LeaderMeta(v.stream.index), Policy: v.grant.Policy, Hidden: v.grant.Hidden}
}

// usable reports whether the view may be served to its token.
func (r read) usable(now time.Time) bool {
	v := r.view
	return v.stream != nil && !v.grant.Expired(now) && (!r.cfg.RequireDeny || v.grant.Policy == viewproto.PolicyDeny)
}

// sync waits briefly until the view is as recent as its server was after a ping with a number greater than after.
func (r read) sync(ctx context.Context, after uint64) {
	synced := func() bool { return r.mu.synced > after }
	if !synced() {
		r.refresh()
		r.mu.ping = true
		signal(r.send)
		r.await(ctx, syncPatience, synced)
	}
}

// confirm waits until the view is as recent as the leader was when the read arrived, and reports whether it is.
func (r read) confirm(ctx context.Context) bool {
	confirmed := func() bool { return r.mu.confirmed > r.arrival }
	if confirmed() || closed(r.mu.noLeader) {
		return confirmed()
	}
	r.mu.barrier = true
	r.mu.confirming++
	defer func() { r.mu.confirming-- }()
	signal(r.send)
	return r.awaitServer(ctx, confirmed)
}

// awaitChange performs the wait of a blocking query. It also returns if the token's permissions change which instances it sees.
func (r read) awaitChange(ctx context.Context, q *Query) (waited bool, _ error) {
	v := r.view
	if q.After == 0 || v.stream.index > q.After {
		return false, nil
	}
	timer := time.NewTimer(time.Until(q.Until))
	defer timer.Stop()
	var noLeader <-chan struct{}
	if q.Mode == Leader {
		if closed(r.mu.noLeader) { // a server decides how long this request waits for an election
			return false, ErrNoView
		}
		r.mu.watching++
		defer func() { r.mu.watching-- }()
		if !q.Topic.Kind.HasKeys() { // a change of keys arrives with its confirmation
			r.mu.barrierSoon = true // so that a change need not wait for one
		}
	}
	for over := false; !over && r.usable(time.Now()) && v.stream.index <= q.After; {
		was, changed := *v.stream, v.changed
		if q.Mode == Leader {
			noLeader = r.mu.noLeader
		}
		r.mu.Unlock()
		var err error
		select {
		case <-was.changed:
		case <-changed:
		case <-timer.C:
			over = true
		case <-q.Stop:
			over = true
		case <-ctx.Done():
			err = ErrNoView
		case <-noLeader:
			if err = contract.ErrNoLeader; r.cfg.Servers.Ready() {
				err = ErrNoView
			}
		}
		r.mu.Lock()
		if err != nil {
			return true, err
		}
		over = over || v.stream != nil && was.index == q.After && v.stream.content.Digest != was.content.Digest
	}
	if !r.usable(time.Now()) {
		return true, ErrNoView
	}
	return true, nil
}
