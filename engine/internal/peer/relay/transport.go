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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const (
	// unusedAfter closes a link that no request has needed, and then its connection.
	unusedAfter = 3 * time.Second
	// retryInterval is how often a server that had no room for streams is offered them again.
	retryInterval = time.Second
)

var streamTimeouts = multiplex.Timeouts{Idle: unusedAfter, PingAfter: pingAfter, Ping: pingTimeout}

var errUnusable = errors.New("the server's new connection accepts no requests")

// A Transport sends a client node's requests to each server as streams on one connection. If a server has no room for that,
// each short request has a connection to itself. It never sends a write twice, and is safe for concurrent use.
type Transport struct {
	ctx   context.Context // the node's lifetime
	plain *plainTransport

	mu struct {
		sync.Mutex
		offers map[string]*offer // by server
	}
}

// An offer is one attempt to connect to a server, which all requests share, and then its result.
type offer struct {
	done chan struct{} // closed when the remaining fields are set
	at   time.Time
	conn *connection // nil if err is set
	err  error
}

func (o *offer) isDone() bool {
	select {
	case <-o.done:
		return true
	default:
		return false
	}
}

// expired reports whether a request needs a new attempt.
func (o *offer) expired() bool {
	switch {
	case !o.isDone():
		return false
	case refusalIn(o.err) != nil:
		return time.Since(o.at) >= retryInterval
	}
	return o.err != nil || o.conn.Err() != nil
}

// NewTransport returns a transport that works until ctx is canceled. dial opens an authenticated connection to a server.
func NewTransport(ctx context.Context, dial func(ctx context.Context, address string) (net.Conn, error)) *Transport {
	t := &Transport{ctx: ctx, plain: newPlainTransport(dial)}
	t.mu.offers = map[string]*offer{}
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
	if refusalIn(err) != nil && !admission.IsWatch(req) {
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
	if carrier, ok := ctx.Value(carrierKey{}).(*Carrier); ok {
		carrier.conn.Store(conn)
	}
	return conn.RoundTrip(req)
}

// reserve returns a connection on which one stream is reserved.
func (t *Transport) reserve(ctx context.Context, server string) (*connection, error) {
	for range 2 {
		o := t.offerTo(server)
		select {
		case <-o.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if o.err != nil {
			return nil, o.err
		}
		if o.conn.Reserve() == nil {
			return o.conn, nil
		}
		t.retire(server, o) // it is full, or its server is stopping
	}
	return nil, errUnusable
}

// offerTo returns the offer to a server, and starts an attempt if necessary.
func (t *Transport) offerTo(server string) *offer {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.mu.offers[server]
	if last != nil && !last.expired() {
		return last
	}
	maps.DeleteFunc(t.mu.offers, func(_ string, o *offer) bool { return o.expired() })
	o := &offer{done: make(chan struct{})}
	t.mu.offers[server] = o
	go func() { // it outlasts the request, so that a slow handshake is not repeated
		defer close(o.done)
		o.conn, o.err = t.connect(t.ctx, server)
		o.at = time.Now()
	}()
	return o
}

func (t *Transport) connect(ctx context.Context, server string) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	socket, protocol, err := upgrade(ctx, t.plain.probes, server)
	if err != nil {
		return nil, err
	}
	conn := &connection{opened: time.Now()}
	metered := meteredConn{socket, conn}
	if protocol == multiplex.Protocol {
		conn.streamClient = multiplex.NewClient(metered, streamTimeouts)
		return conn, nil
	}
	conn.streamClient, err = newHTTP2Client(ctx, metered, server)
	if err != nil {
		_ = socket.Close() // the first error is returned
		return nil, err
	}
	return conn, nil
}

// current returns the connection that new requests to a server use, or nil.
func (t *Transport) current(server string) *connection {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.mu.offers[server]; o != nil && o.isDone() && !o.expired() {
		return o.conn
	}
	return nil
}

// open returns a connection to a server. A firewall may have forgotten one that is silent, but its server may also be slow, so it
// is replaced only once a new one works. Requests in flight continue on it, because some of them cannot be repeated.
func (t *Transport) open(ctx context.Context, server string) (*connection, error) {
	if old := t.current(server); old == nil || old.silence() < probeTimeout {
		conn, err := t.reserve(ctx, server)
		if err == nil {
			conn.Release()
		}
		return conn, err
	}
	conn, err := t.connect(ctx, server)
	if err != nil {
		return nil, err
	}
	o := &offer{done: make(chan struct{}), at: time.Now(), conn: conn}
	close(o.done)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.offers[server] = o
	return conn, nil
}

// retire forgets an offer. Its connection closes when it is unused or silent.
func (t *Transport) retire(server string, o *offer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.offers[server] == o {
		delete(t.mu.offers, server)
	}
}

// CloseIdleConnections closes the idle connections that carry no streams.
func (t *Transport) CloseIdleConnections() {
	t.plain.requests.CloseIdleConnections()
	t.plain.probes.CloseIdleConnections()
}
