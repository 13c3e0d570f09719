// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package relay forwards HTTP API requests: from a client node to the servers of its cluster, and from a server to another datacenter.
//
// The relay has one verdict on each server (link.go). A server pushes its status (status.go, keepalive.go), or else is polled (poll.go).
// Requests move to another server when theirs becomes unresponsive, loses its leader or is no longer ready (choose.go, send.go), and one
// dialer paces the attempts to connect (dialer.go). A write is sent again only if it has a number, by which the cluster applies it once.
// Each client node prefers the servers in its own order, and returns to a preferred one that has recovered (spread.go).
// A client node's requests, views and statuses share one connection, with flow control for each (transport.go, package multiplex).
// Snapshots, and short requests to a server that has no room for streams, use HTTP/1.1 (plain.go).
//
// A write has one of three outcomes: its result, an error that means nothing was written, or "the outcome of the write is unknown".
// Once an attempt may have been applied, only the result stored in the log replaces the third (protocol.go).
package relay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// writeTime is how long a client may take to read one piece of a response.
const writeTime = 5 * time.Minute

// pieceBytes is the largest piece of a response that is copied at once.
const pieceBytes = 32 << 10

// Relay is an http.Handler and an http.RoundTripper. Set all fields before its first use.
//
// Goroutines: the watchers of the servers in use, and one watchdog per slow request. All exit when Context is canceled.
type Relay struct {
	// Context is canceled when the node stops.
	Context context.Context
	// Servers returns host:port of the targets, in order of preference. The relay does not modify the slice.
	Servers func() []string
	// Transport connects to the servers. Scheme is their URL scheme, http by default.
	Transport http.RoundTripper
	Scheme    string
	// Conns, if set, is the Transport of a client node, which the field above may wrap. Without it, servers are always polled.
	Conns *Transport
	// Window is how long a request waits for a server that can serve it.
	Window time.Duration
	// Traits reports which writes may be retried, and which requests have no time limit. If it is nil, no request has
	// either trait.
	Traits routeattr.Lookup
	// Number adds a header with the number of a write; done reports that the write will not be sent again. If Number is nil or ok is
	// false, the write is sent once.
	Number func(*http.Request) (done func(), ok bool)
	// Observe, if set, sees the header of each response before the caller does.
	Observe func(http.Header)
	// OnStatus, if set, sees each status that a server pushes. It must not block.
	OnStatus func(server string, s *Status)
	// Metrics, if set, counts the requests.
	Metrics *telemetry.Sink
	Logger  hclog.Logger

	largePackets demand // for frequent tests of them
	pings        demand // for pings instead of keep-alives

	mu struct {
		sync.Mutex
		current string // the server that was chosen last
		links   map[string]*link
		dialer  dialer
		changed chan struct{} // see Changed; nil without a receiver
		// Members sets these.
		permanent  bool            // a link stays open without requests
		candidates []string        // other addresses to try while no server is ready
		strangers  map[string]bool // the candidates that are not configured, and do not have the name of a member
	}
}

// ServeHTTP implements http.Handler.
func (r *Relay) ServeHTTP(w http.ResponseWriter, in *http.Request) {
	ctx := in.Context()
	if !isRead(in) {
		// net/http cancels the context when a client closes its sending side, although that client still waits for the result.
		ctx = context.WithoutCancel(ctx)
	}
	if admission.HoldUpstream(w) != nil {
		return
	}
	req, err := r.prepare(in)
	switch {
	case errors.Is(err, errLargeHeaders):
		respond(w, http.StatusRequestHeaderFieldsTooLarge, err.Error())
		return
	case errors.Is(err, errMalformed):
		respond(w, http.StatusBadRequest, err.Error())
		return
	case err != nil:
		status, text := admission.BodyError(err)
		w.Header().Set("Connection", "close")
		respond(w, status, text)
		return
	}
	req.client = w
	req.out.Header.Set(callerHeader, PeerOf(in).encode())
	req.out.Header.Set("User-Agent", in.UserAgent()) // a missing one would become Go's
	conn := http.NewResponseController(w)
	_ = conn.SetWriteDeadline(time.Time{}) // a blocking query may outlast it
	resp, err := r.send(ctx, req)
	switch {
	case errors.Is(err, errUnknown):
		respond(w, http.StatusInternalServerError, err.Error())
		return
	case err != nil && ctx.Err() != nil:
		respond(w, http.StatusServiceUnavailable, ctx.Err().Error()) // a bare return would send 200
		return
	case err != nil:
		respond(w, http.StatusInternalServerError, textNoLeader)
		r.Logger.Debug("no server is available", "error", err)
		return
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	// A stream is passed on as it arrives. A short response has arrived whole, and takes one write together with its header.
	size, flush := int64(pieceBytes), conn.Flush
	if resp.ContentLength >= 0 && resp.ContentLength < pieceBytes {
		size, flush = max(resp.ContentLength, bytes.MinRead), func() error { return nil }
	}
	if admission.Require(w, int(size)) != nil {
		return
	}
	h := w.Header()
	resp.Header.Del("Connection")
	resp.Header.Del(resultHeader)
	maps.Copy(h, resp.Header)
	admission.NoRefusal(w) // the server has recorded its own
	w.WriteHeader(resp.StatusCode)
	_ = flush()
	buf := make([]byte, size)
	for copied := 0; ; {
		n, err := resp.Body.Read(buf)
		copied += n
		// While the client does not read a long response, the stream's window fills with the rest.
		if copied > max(req.kept, pieceBytes) && admission.Require(w, pieceBytes+multiplex.Window) != nil {
			return
		}
		if n > 0 {
			_ = conn.SetWriteDeadline(time.Now().Add(writeTime))
			if _, err := w.Write(buf[:n]); err != nil {
				return
			}
			_ = flush()
		}
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			panic(http.ErrAbortHandler) // the client must see that the response is incomplete
		}
	}
}

// RoundTrip implements http.RoundTripper, for the node's own requests.
func (r *Relay) RoundTrip(in *http.Request) (*http.Response, error) {
	req, err := r.prepare(in)
	if err != nil {
		return nil, err
	}
	return r.send(in.Context(), req)
}

func respond(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // the client may have disconnected
}
