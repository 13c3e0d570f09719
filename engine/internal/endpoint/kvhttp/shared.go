// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// A response is built in two steps, each once per version of the prefix:
//
//	step       depends on                                    cost
//	selection  the query, and the rules that hide a key      a visit of each element
//	body       the query, the selected names and ?pretty     their encoding
//
// Both steps read through the request's own authz.ReadableKeys. A body of changes depends on the rules instead of the names. If
// no rule hides a key, the encoding yields the selection too.

const (
	// smallBytes is the size up to which a response is built for each request. Most responses with changes are small and are
	// requested only once, so they would displace more useful ones from the cache.
	smallBytes = 4 << 10

	// A follower that lags behind the leader waits for its own copy of the keys. It forwards a single list immediately, because
	// it usually learns of a commit only with the next write. Blocking queries, and lists beyond maxEagerStreams, come in numbers
	// that the leader should not serve, and wait for sharedLag. Pages and changes cannot be forwarded, and fail after maxLag.
	sharedLag, maxLag = 500 * time.Millisecond, 5 * time.Second
	maxEagerStreams   = 16
)

var (
	// errUnshared means that the request must stream the whole list.
	errUnshared     = errors.New("the list cannot be shared")
	errPageTooLarge = request.Limited("page_size", "the page is larger than the 16 MiB that a node holds for one response", "use a smaller ?limit")
)

// keys returns what the request's token sees of this node's own keys. whole means that the request can also be forwarded.
func (l *listRequest) keys(whole bool) (*authz.ReadableKeys, contract.Meta, error) {
	within := func(lag time.Duration) (*authz.ReadableKeys, contract.Meta, error) {
		return l.guard.Keys(l.r.Context(), l.p.Partition, l.query.Key, l.consistency, lag)
	}
	if !whole {
		return within(maxLag)
	}
	if l.wait == nil {
		if v, m, err := within(0); !errors.Is(err, contract.ErrNotReady) || l.streaming.Load() < maxEagerStreams {
			return v, m, err
		}
	}
	return within(sharedLag)
}

// share responds from this node's own keys.
func (l *listRequest) share() error {
	whole := l.query.limit == 0 && !l.query.changes
	v, m, err := l.keys(whole)
	switch {
	case whole && errors.Is(err, contract.ErrNotReady) && l.consistency != contract.Stale:
		return errUnshared
	case err != nil:
		return err
	case l.query.changes:
		return l.shareChanges(v, m)
	}
	index := v.Index()
	if err := l.usable(index, m); err != nil {
		return err
	}
	s, body, err := l.build(v, &l.query)
	if errors.Is(err, errUnshared) && !whole {
		if refusal, ok := errors.AsType[*budget.Refusal](err); ok {
			return refusal
		}
		return errPageTooLarge
	}
	if err != nil {
		return err
	}
	h := l.w.Header()
	request.WriteMeta(h, index, m, l.consistency)
	// For a page, the mark must not depend on ?after, which could then be used to search for hidden names.
	if s.hidden || !whole && v.Rules() != "" {
		authz.MarkFiltered(l.r.Context())
	}
	if !whole {
		h.Set(api.ScopeHeader, v.Scope())
		if h.Set(api.MoreHeader, strconv.FormatBool(s.more)); s.more {
			h.Set(api.NextHeader, url.QueryEscape(s.last))
		}
	} else if !s.found && emptyIsNotFound(l.query.Query) {
		l.w.WriteHeader(http.StatusNotFound)
		return nil
	}
	return request.WriteBody(l.w, l.r, body)
}

// shareChanges responds with the changes, or with all keys if the server cannot provide them.
func (l *listRequest) shareChanges(v *authz.ReadableKeys, m contract.Meta) error {
	q, scope, index := l.query, v.Scope(), v.Index()
	reset, now := resetReason(q.since, l.p.Scope, history{scope, v.LastChange(), v.HasChangesSince(q.since)})
	if now {
		l.reset = reset
	}
	reset = cmp.Or(l.reset, reset) // an earlier attempt may have set the header
	if err := l.usable(index, m); err != nil {
		return err
	}
	h := l.w.Header()
	if h.Set(api.ScopeHeader, scope); v.Rules() != "" {
		authz.MarkFiltered(l.r.Context())
	}
	next := max(index, v.LastChange()/positionStep*positionStep) // send must not refer to v, or a slow client would retain it
	send := func(body *memo.Body, atLeast uint64) error {
		request.WriteMeta(h, max(next, atLeast), m, l.consistency)
		return request.WriteBody(l.w, l.r, body)
	}
	if reset == "" {
		switch s, body, err := l.build(v, &q); {
		case err == nil:
			return send(body, q.since)
		case !errors.Is(err, errUnshared):
			return err
		case s.inexpressible:
			reset = api.ResetHistory
		default:
			reset = api.ResetSize
		}
	}
	l.reset, q.since = reset, 0
	h.Set(api.ResetHeader, string(reset))
	_, body, err := l.build(v, &q)
	if err != nil {
		return err
	}
	return send(body, 0)
}

// build returns the body for a query, and charges it to the client. It returns errUnshared, with the selection,
// if the body does not fit in memory or cannot be expressed.
func (l *listRequest) build(v *authz.ReadableKeys, q *listQuery) (s selection, body *memo.Body, err error) {
	ctx := l.r.Context()
	if s, err = q.selectFor(v, smallBytes, cpugate.Begin(ctx)); err != nil {
		return s, nil, err
	}
	var list encodedList
	if s.fits() {
		list, err = q.encode(cpugate.Begin(ctx), v, s.bytes, &l.p)
		if err == nil && list.body == nil { // the installation of a raft snapshot can alter the form of changes, but not their version
			err = errUnshared
		}
		return s, list.body, err
	}
	key, version := q.key(l.p.Partition), v.Version()
	restricted, visible, size := v.Rules() != "", "", 0
	if restricted {
		s, err = memo.Get(ctx, l.cache, memo.Key("keys", key, v.Rules()), version, func(ctx context.Context, _ selection) (selection, int, error) {
			s, err := q.selectFor(v, maxSharedBytes, cpugate.Begin(ctx))
			return s, len(s.last) + len(s.digest), err
		})
		if err != nil {
			return s, nil, err
		}
		if !s.fits() {
			return s, nil, errUnshared
		}
		// The installation of a raft snapshot can replace deleted keys by a deleted prefix without changing the version. A selection
		// of changes therefore does not prove that the token may read a body that was built for other rules.
		visible, size = s.digest, s.bytes
		if q.since > 0 {
			visible = v.Rules()
		}
	}
	key = memo.Key("keys", key, visible, strconv.FormatBool(l.p.Pretty))
	list, err = memo.Get(ctx, l.cache, key, version, func(ctx context.Context, previous encodedList) (encodedList, int, error) {
		return l.nextList(ctx, v, q, cmp.Or(size, previous.nextSize()))
	})
	if err != nil {
		return s, nil, err
	}
	if !restricted {
		s = list.selection
	}
	if list.body == nil {
		return s, nil, errUnshared
	}
	if err := admission.Share(l.w, list.body, list.body.Len()); err != nil {
		return s, nil, fmt.Errorf("%w: %w", errUnshared, err)
	}
	return s, list.body, nil
}

// nextSize estimates the length of the next version. It returns 0 if that may well not fit.
func (e encodedList) nextSize() int {
	if e.body == nil {
		return 0
	}
	return e.bytes + e.bytes/64
}

// nextList returns a list and its memory. size is its estimated length; if that is 0, it visits the elements first, so that it does
// not encode a list that is too large.
func (l *listRequest) nextList(ctx context.Context, v *authz.ReadableKeys, q *listQuery, size int) (encodedList, int, error) {
	if size == 0 {
		s, err := q.selectFor(v, maxSharedBytes, cpugate.Begin(ctx))
		if err != nil || !s.fits() {
			return encodedList{selection: s}, len(s.last), err
		}
		size = s.bytes
	}
	list, err := q.encode(cpugate.Begin(ctx), v, size, &l.p)
	if err != nil || list.body == nil {
		return list, len(list.last), err
	}
	return list, len(list.last) + list.body.Size(), nil
}
