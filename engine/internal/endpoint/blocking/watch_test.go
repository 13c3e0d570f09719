// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blocking

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A busyRoute has an index that grows every millisecond, and a body that changes once, at changeAt. An empty body is status 404.
type busyRoute struct {
	reader   *Reader
	start    time.Time
	body     string
	changeAt time.Duration
	streams  bool
	calls    int
}

func newBusyRoute(body string, changeAt time.Duration) *busyRoute {
	node := &request.Node{Times: request.Times{}.WithDefaults()}
	return &busyRoute{reader: NewReader(node, nil, nil), start: time.Now(), body: body, changeAt: changeAt}
}

func (b *busyRoute) index() uint64 { return uint64(time.Since(b.start).Milliseconds()) + 1 }

func (b *busyRoute) Changed(context.Context, string, kv.Query, uint64) (uint64, error) {
	time.Sleep(time.Millisecond)
	return b.index(), nil
}

func (b *busyRoute) get(t *testing.T, target string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, target, nil)
	p, err := request.ParseParams(r.URL.RawQuery)
	if err != nil {
		t.Fatal(err)
	}
	recorder := httptest.NewRecorder()
	err = b.reader.Serve(recorder, r, func(w http.ResponseWriter) error {
		b.calls++
		wait, err := b.reader.QueryOn(w, &p, b, kv.Query{})
		for err == nil && !wait.Ready(b.index()) {
			_, err = b.Changed(r.Context(), "", kv.Query{}, 0)
		}
		request.WriteMeta(w.Header(), b.index(), contract.Meta{}, contract.Stale)
		w.Header().Add("Attempt", "1")
		switch {
		case time.Since(b.start) >= b.changeAt:
			request.WriteJSONBytes(w, []byte("[2]"), false)
		case b.streams:
			_, _ = fmt.Fprint(w, b.body)
		case b.body == "":
			w.WriteHeader(http.StatusNotFound)
		default:
			request.WriteJSONBytes(w, []byte(b.body), false)
		}
		return err
	})
	if err != nil || len(recorder.Header()["Attempt"]) != 1 {
		t.Fatalf("%s: %v, with the headers %v", target, err, recorder.Header())
	}
	return recorder
}

func TestUnchangedResponses(t *testing.T) {
	for name, tc := range map[string]struct {
		first, watch, body string
		gap                time.Duration // between the two requests
		streams            bool
		waits, keepsIndex  bool
	}{
		"a current index from another node":   {first: "/other", watch: "/list?", body: "[1]", waits: true},
		"an outdated index from another node": {first: "/other", watch: "/list?", body: "[1]", gap: time.Second},
		"an outdated index from this node":    {first: "/list", watch: "/list?", body: "[1]", gap: time.Second, waits: true},
		"an index of another token":           {first: "/list?token=a", watch: "/list?token=b", body: "[1]", gap: time.Second},
		"a prefix":                            {first: "/?recurse", watch: "/?recurse", gap: time.Second, waits: true, keepsIndex: true},
		"a key that stays missing":            {first: "/v1/kv/k", watch: "/v1/kv/k?", waits: true},
		"a key that may have existed":         {first: "/v1/kv/k", watch: "/v1/kv/k?", gap: time.Second},
		"a key at a replica that may lag":     {first: "/v1/kv/k", watch: "/v1/kv/k?stale"},
		"a prefix that may have existed":      {first: "/v1/kv/p?recurse", watch: "/v1/kv/p?recurse", gap: time.Second},
		"names that may have existed":         {first: "/v1/kv/p?keys", watch: "/v1/kv/p?keys", gap: time.Second},
		"a prefix that stays missing":         {first: "/v1/kv/p?recurse", watch: "/v1/kv/p?recurse", waits: true},
		"no changes":                          {first: "/other", watch: "/v1/kv/?recurse&since=1", body: "[]", gap: time.Second, waits: true},
		"a stream":                            {first: "/other", watch: "/list?", body: "[1]", streams: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBusyRoute(tc.body, time.Hour)
			b.streams = tc.streams
			b.get(t, tc.first)
			time.Sleep(tc.gap)
			w := b.get(t, tc.watch+"&index=1&wait=10s")
			took := time.Since(b.start) - tc.gap
			index := w.Header().Get(indexHeader)
			if (took >= 10*time.Second) != tc.waits || took > 11*time.Second || (index == "1") != tc.keepsIndex || w.Body.String() != tc.body {
				t.Errorf("%s: %q at index %s after %v", name, w.Body, index, took)
			}
		})
	}
}

// Without watch.pace, the handler runs 10,000 times.
func TestUnrelatedChangesAreCheap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBusyRoute("[1]", 10*time.Second+time.Millisecond)
		w := b.get(t, "/list?index=1")
		if delay := time.Since(b.start) - b.changeAt; w.Body.String() != "[2]" || delay > attemptInterval || b.calls > 60 {
			t.Errorf("%q came %v after the change, from call %d", w.Body, delay, b.calls)
		}
	})
}

func TestAnswers(t *testing.T) {
	var a answers
	const n = 3*generationSize + 1
	for i := range uint64(n) {
		a.put(answerKey{index: i}, 1)
	}
	oldest := answerKey{index: n - generationSize}
	if _, known := a.get(oldest); !known || len(a.mu.recent)+len(a.mu.older) > 2*generationSize {
		t.Errorf("%d and %d answers are kept, including a recent one: %t", len(a.mu.recent), len(a.mu.older), known)
	}
	a.put(oldest, 2)
	a.put(oldest, 2)
	if digest, _ := a.get(oldest); digest != incomparable {
		t.Errorf("an index with two responses has the digest %d", digest)
	}
}

func TestBusyWatchEndsWithItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stopAt = 3050 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), stopAt)
		defer cancel()
		b := newBusyRoute("[1]", time.Hour)
		b.reader.node.Stopping = ctx.Done()
		w := b.get(t, "/list?index=1")
		if took := time.Since(b.start); took != stopAt || w.Body.String() != "[1]" {
			t.Errorf("%q after %v", w.Body, took)
		}
	})
}

// defaultPolicy resolves every token to the anonymous one. It is also a Waiter whose index never moves.
type defaultPolicy struct {
	authz.Access
	allows bool
}

func (d *defaultPolicy) On() (on, allows bool) { return true, d.allows }

func (d *defaultPolicy) Who(context.Context, string) (*acl.Identity, error) {
	return new(acl.Authority).Resolve(kv.New().Catalog(), "", d.allows)
}

func (*defaultPolicy) Changed(ctx context.Context, _ string, _ kv.Query, after uint64) (uint64, error) {
	<-ctx.Done()
	return after, ctx.Err()
}

func TestSettingsChangeBetweenAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		access := &defaultPolicy{allows: true}
		guard := &authz.Guard{Access: access}
		reader := NewReader(&request.Node{Times: request.Times{}.WithDefaults()}, guard, nil)
		recorder := httptest.NewRecorder()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r := guard.Identify(recorder, httptest.NewRequestWithContext(ctx, http.MethodGet, "/list", nil))
		err := reader.Serve(recorder, r, func(w http.ResponseWriter) error {
			_, _ = guard.Identity(r.Context()) // the anonymous token always exists
			wait, err := reader.QueryOn(w, &request.Params{Index: "1"}, access, kv.Query{})
			if !wait.Ready(1) {
				err = wait.Wait(r.Context())
			}
			request.WriteMeta(w.Header(), 1, contract.Meta{}, contract.Stale)
			request.WriteJSONBytes(w, fmt.Append(nil, access.allows), false)
			access.allows = false
			return err
		})
		if err != nil || recorder.Body.String() != "false" {
			t.Errorf("got %q, %v", recorder.Body, err)
		}
	})
}
