// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
)

const (
	// maxKept is the size of the largest request or response body that is buffered, so that another attempt is possible.
	maxKept = 1 << 20
	// minKept is how much of a response is buffered without charge. It suffices to recognize an error.
	minKept = 4 << 10
	// assumedWait bounds a blocking query without ?wait, whose default only the server knows.
	assumedWait = 10 * time.Minute
	// lengthyWork is the additional time of a routeattr.Lengthy request.
	lengthyWork = 4 * time.Minute
)

// hopHeaders are not relayed. They concern one connection, except that the last two would let http.Transport repeat a write.
var hopHeaders = []string{
	"Connection", "Upgrade", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Expect", "Idempotency-Key", "X-Idempotency-Key",
}

// request is one request across all its attempts.
type request struct {
	out    *http.Request
	body   []byte // nil if the request has no body, or if it is streamed
	rest   upload // of a streamed body
	traits routeattr.Set
	client http.ResponseWriter // nil for the node's own requests
	kept   int                 // bytes of the response that are buffered

	write      bool          // a failed attempt may have changed data
	repeatable bool          // it may be sent again after a server received it
	streamed   bool          // the body is too large to keep, and can be read once
	stale      bool          // it needs no leader
	blocking   bool          // a server of some version may wait for a change
	wait       time.Duration // ?wait of a blocking query, or 0
	release    func()        // returns the write's number

	started time.Time
	served  atomic.Int64 // when a server was last known to be working on it, as a duration since started
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// prepare builds the request that servers receive.
func (r *Relay) prepare(in *http.Request) (*request, error) {
	out := in.Clone(in.Context())
	out.RequestURI, out.Host, out.URL.Scheme, out.Close = "", "", cmp.Or(r.Scheme, "http"), false
	out.Trailer = nil
	for name := range out.Header {
		if slices.Contains(hopHeaders, name) || strings.HasPrefix(name, "Holdfast-") {
			delete(out.Header, name)
		}
	}
	if more, ok := in.Context().Value(withKey{}).([2]string); ok {
		out.Header.Set(more[0], more[1])
	}
	secret := out.Header.Get("X-Consul-Token") // it may be from a query, a body or the configuration
	if sendable := acl.SecretForHeader(secret); sendable != secret {
		out.Header.Set("X-Consul-Token", sendable)
	}
	if err := checkSendable(out); err != nil {
		return nil, err
	}
	q := out.URL.Query()
	req := &request{out: out, release: func() {}}
	if r.Traits != nil {
		req.traits = r.Traits(out.URL.Path)
	}
	if isRead(in) {
		out.Body, out.ContentLength = nil, 0
		req.repeatable, req.stale = true, q.Has("stale") || q.Has("max_stale")
		req.blocking = q.Has("index") || q.Has("hash") || q.Has("since") && q.Has("wait")
		if wait, err := time.ParseDuration(q.Get("wait")); err == nil && req.blocking {
			req.wait = min(max(wait, 0), 365*24*time.Hour) // no overflow when margins are added
		}
		return req, nil
	}
	if out.Body == nil {
		out.Body = http.NoBody
	}
	body, err := io.ReadAll(io.LimitReader(out.Body, maxKept+1))
	if err != nil {
		return nil, err
	}
	if len(body) > maxKept {
		req.write, req.streamed = true, true
		req.rest.from = out.Body
		out.Body = &stream{io.MultiReader(bytes.NewReader(body), &req.rest), req, out.Body.Close}
		return req, nil
	}
	req.body, req.write = body, !req.traits.Has(routeattr.Idempotent)
	switch {
	case !req.write:
		req.repeatable = true
	case req.traits.Has(routeattr.Numbered) && r.Number != nil:
		if done, ok := r.Number(out); ok {
			req.release, req.repeatable = done, true
		}
		if req.traits.Has(routeattr.CreatesToken) {
			out.Header.Set(secretHeader, uuid.NewV4().String())
		}
	}
	return req, nil
}

// keep returns how much of a response to buffer. If the client's share does not suffice, the rest is streamed.
func (q *request) keep(length int64) int64 {
	if length > minKept && admission.Hold(q.client, int(min(length, maxKept))) != nil {
		return minKept
	}
	return maxKept
}

// to builds one attempt. A blocking query that moves to another server waits only for the rest of its time.
func (q *request) to(ctx context.Context, server string) *http.Request {
	if q.traits.Has(routeattr.Archive) {
		ctx = withPurpose(ctx, forArchive)
	}
	out := q.out.WithContext(ctx) // all attempts share the header
	out.URL = new(*out.URL)
	out.URL.Host = server
	if q.body != nil {
		out.Body, out.ContentLength = io.NopCloser(bytes.NewReader(q.body)), int64(len(q.body))
		if len(q.body) == 0 {
			out.Body = http.NoBody // otherwise its length counts as unknown, which a server charges as the maximum
		}
	}
	if elapsed := time.Since(q.started); q.wait > 0 && elapsed > pause {
		// Prepend the new value, because servers use the first occurrence of a repeated parameter.
		out.URL.RawQuery = "wait=" + max(q.wait-elapsed, time.Millisecond).String() + "&" + out.URL.RawQuery
	}
	return out
}

// timeout is how long a healthy server may take to begin its response. It catches the loss of a single connection, which probes miss.
func (q *request) timeout(window time.Duration) time.Duration {
	d := 2*window + 5*time.Second // a server may wait for a leader twice: to check the token, and to serve the request
	if q.traits.Has(routeattr.Lengthy) {
		d += lengthyWork
	}
	if q.blocking {
		wait := cmp.Or(q.wait, assumedWait)
		d += wait + wait/16 // servers add jitter
	}
	return d
}

// markServed records that a server was working on the request at a time, unless a later one is recorded.
func (q *request) markServed(at time.Time) {
	for next := int64(at.Sub(q.started)); ; {
		if last := q.served.Load(); last >= next || q.served.CompareAndSwap(last, next) {
			return
		}
	}
}

// unserved is how long no server has been known to work on the request.
func (q *request) unserved() time.Duration {
	return time.Since(q.started) - time.Duration(q.served.Load())
}

// final reports whether the response to a retried write is also the result of the earlier attempts. A rejection may not
// be: the first attempt may have deleted the caller's token, for example. A server marks a result from the log with
// resultHeader. A success without it, as of a write that had nothing left to change, is final too, except for a new token, whose
// secret may differ, and a lock that was not acquired.
func (q *request) final(resp *http.Response, body []byte) bool {
	if resp.Header.Get(resultHeader) != "" {
		return true
	}
	return resp.StatusCode == http.StatusOK && !q.traits.Has(routeattr.CreatesToken) && (!q.out.URL.Query().Has("acquire") || bytes.HasPrefix(body, []byte("true")))
}

// stream is a body whose progress shows that the server is alive, even if the transfer starves the probes.
type stream struct {
	from    io.Reader
	req     *request
	release func() error
}

// Read implements io.Reader.
func (s *stream) Read(b []byte) (int, error) {
	n, err := s.from.Read(b)
	if n > 0 {
		s.req.markServed(time.Now())
	}
	return n, err
}

// Close implements io.Closer.
func (s *stream) Close() error { return s.release() }
