// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

const (
	// unusedAfter closes the connection to a server that the node has stopped using. Probes keep the current one open.
	unusedAfter = 3 * time.Second
	// A connection is closed if nothing arrives for pingAfter, and then for pingTimeout. Probes notice that sooner, but
	// they do not use a retired connection.
	pingAfter   = 3 * time.Second
	pingTimeout = 12 * time.Second
	// offerInterval is how often a server that has declined streams is offered them again. It may have been upgraded.
	offerInterval = 10 * time.Second
	// retryInterval applies instead if that offer has failed, or if a server had no room.
	retryInterval = time.Second
	// forgetAfter is how long a node remembers that a server which it does not use has declined streams.
	forgetAfter = time.Hour
)

var errUnusable = errors.New("the server's new connection accepts no requests")

// A Transport sends a client node's requests to each server as streams on one connection. If a server declines that, each
// request has a connection to itself. It never sends a write twice, and is safe for concurrent use.
type Transport struct {
	ctx     context.Context // the node's lifetime
	plain   *plainTransport
	streams *http.Transport // only creates connections: its own pool would dial one for each request of a burst

	mu struct {
		sync.Mutex
		links map[string]*link // by server
	}
}

// A link is one attempt to connect to a server, which all requests share, and then its result.
type link struct {
	declined bool          // the server declined an earlier attempt, so requests do not depend on this one
	done     chan struct{} // closed when the remaining fields are set
	at       time.Time
	conn     *http.ClientConn // nil if err is set
	err      error
}

func (l *link) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// lacksStreams reports whether the server has declined streams, and not accepted them since. A failure proves neither.
func (l *link) lacksStreams() bool {
	if !l.isDone() {
		return l.declined
	}
	return errors.Is(l.err, errDeclined) || (l.declined && l.err != nil)
}

// expired reports whether a request needs a new attempt.
func (l *link) expired() bool {
	switch {
	case !l.isDone():
		return false
	case errors.Is(l.err, errDeclined):
		return time.Since(l.at) >= offerInterval
	case l.lacksStreams(), refusalIn(l.err) != nil:
		return time.Since(l.at) >= retryInterval
	}
	return l.err != nil || l.conn.Err() != nil
}

// NewTransport returns a transport that works until ctx is canceled. dial opens an authenticated connection to a server.
func NewTransport(ctx context.Context, dial func(ctx context.Context, address string) (net.Conn, error)) *Transport {
	t := &Transport{ctx: ctx, plain: newPlainTransport(dial)}
	t.mu.links = map[string]*link{}
	t.streams = &http.Transport{
		DialContext: func(ctx context.Context, _, server string) (net.Conn, error) {
			return upgrade(ctx, t.plain.probes, server)
		},
		DisableCompression: true, IdleConnTimeout: unusedAfter,
	}
	t.streams.Protocols, t.streams.HTTP2 = streamSettings()
	t.streams.HTTP2.SendPingTimeout = pingAfter
	t.streams.HTTP2.PingTimeout = pingTimeout
	return t
}

// RoundTrip implements http.RoundTripper. Like http.Transport, it calls the GotConn hook before a server can receive the request.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	if req.Header.Get("Upgrade") != "" || purposeOf(ctx) == forArchive {
		return t.plain.RoundTrip(req)
	}
	conn, err := t.reserve(ctx, req.URL.Host)
	// A server without room for one lasting connection has none for one per blocking query. It keeps some for short requests.
	if errors.Is(err, errDeclined) || (refusalIn(err) != nil && !admission.IsWatch(req)) {
		telemetry.Process().Counter("relay.fallbacks").Add(1)
		return t.plain.RoundTrip(req)
	}
	if err != nil {
		if req.Body != nil {
			_ = req.Body.Close() // it was not read
		}
		return nil, err
	}
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.GotConn != nil {
		trace.GotConn(httptrace.GotConnInfo{Reused: true})
	}
	return conn.RoundTrip(shortenProbe(req))
}

// reserve returns a connection on which one stream is reserved.
func (t *Transport) reserve(ctx context.Context, server string) (*http.ClientConn, error) {
	for range 2 {
		l := t.linkTo(server)
		full := l.isDone() && refusalIn(l.err) != nil
		if l.lacksStreams() && !full {
			return nil, errDeclined
		}
		select {
		case <-l.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if l.err != nil {
			return nil, l.err
		}
		if l.conn.Reserve() == nil {
			return l.conn, nil
		}
		t.retire(server, l) // it is full or has run out of stream IDs, or its server is stopping
	}
	return nil, errUnusable
}

// linkTo returns the link to a server, and starts an attempt if necessary.
func (t *Transport) linkTo(server string) *link {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.mu.links[server]
	if last != nil && !last.expired() {
		return last
	}
	maps.DeleteFunc(t.mu.links, func(_ string, l *link) bool {
		return l.expired() && (!l.lacksStreams() || time.Since(l.at) >= forgetAfter)
	})
	l := &link{declined: last != nil && last.lacksStreams(), done: make(chan struct{})}
	t.mu.links[server] = l
	go func() { // it outlasts the request, so that a slow handshake is not repeated
		defer close(l.done)
		l.conn, l.err = t.connect(server)
		l.at = time.Now()
	}()
	return l
}

func (t *Transport) connect(server string) (*http.ClientConn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, connectTimeout)
	defer cancel()
	// Until the server's settings have arrived, the connection would count as full at 100 streams. They precede any response.
	first, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+server+readyPath, nil)
	if err != nil {
		return nil, err
	}
	conn, err := t.streams.NewClientConn(ctx, "http", server)
	if err != nil {
		return nil, err
	}
	resp, err := conn.RoundTrip(first)
	if err != nil {
		_ = conn.Close() // the request's error is returned
		return nil, err
	}
	_ = resp.Body.Close() // only its arrival matters
	return conn, nil
}

// Retire sends no further requests on the connection to a server, unless that was opened after the given time. Requests in
// flight continue, because the server may only be slow, and some of them cannot be repeated.
func (t *Transport) Retire(server string, failed time.Time) {
	t.mu.Lock()
	l := t.mu.links[server]
	t.mu.Unlock()
	if l != nil && l.isDone() && l.conn != nil && !l.at.After(failed) {
		t.retire(server, l)
	}
}

// retire forgets a link. Its connection closes when it is unused or silent.
func (t *Transport) retire(server string, l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.links[server] == l {
		delete(t.mu.links, server)
	}
}

// CloseIdleConnections closes the idle connections that carry no streams.
func (t *Transport) CloseIdleConnections() {
	t.plain.requests.CloseIdleConnections()
	t.plain.probes.CloseIdleConnections()
}
