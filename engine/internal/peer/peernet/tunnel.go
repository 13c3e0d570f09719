// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// A tunnel is a connection of KindTunnel to one server, which copies its bytes to and from the server port of another. The
// caller sends one message with that server's name, and then proceeds as on a direct connection. TLS, the preamble and
// the fence therefore apply between the two ends, and the server in between can neither read nor forge a request.
//
// That server connects only to servers in its own list, and always directly, so tunnels form no chains or loops.

type tunnelRequest struct {
	To string `json:"to"` // a node name
}

// serveTunnel copies between a caller and the server that it names, until either closes its connection.
func (m *Mux) serveTunnel(caller net.Conn, from string) {
	var both ConnSet
	defer both.Close()
	defer context.AfterFunc(m.ctx, func() { both.Close() })()
	both.Add(caller)
	target, err := m.dialTarget(caller, from)
	if err != nil {
		m.log.Debug("cannot open a tunnel", "from", from, "error", err)
		return
	}
	both.Add(target)
	m.wg.Go(func() {
		_, _ = io.Copy(target, caller) // both ends see the connection close
		both.Close()
	})
	_, _ = io.Copy(caller, target)
}

// dialTarget reads a tunnel request and connects to its server.
func (m *Mux) dialTarget(caller net.Conn, from string) (net.Conn, error) {
	if err := caller.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return nil, err
	}
	var request tunnelRequest
	if err := ReadMessage(caller, &request); err != nil {
		return nil, err
	}
	if err := caller.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	others := m.othersThan(from)
	i := slices.IndexFunc(others, func(p Peer) bool { return p.ID == request.To })
	if i < 0 {
		return nil, fmt.Errorf("%q is not another server of this cluster", request.To)
	}
	ctx, cancel := context.WithTimeout(m.ctx, HandshakeTimeout)
	defer cancel()
	return m.network.Dial(ctx, others[i].Addr)
}

// A link is one way to reach a server, and the connections that were dialed that way.
type link struct {
	mux     *Mux
	to, via Peer            // their IDs are node names; via is zero if the link is direct
	ctx     context.Context // its cancellation aborts dials and closes the connections
	close   context.CancelFunc
	conns   ConnSet
	reads   *atomic.Uint64 // if set, grows while data arrives from the server
}

// newLink returns a link that lasts until it is closed or ctx is done.
func (m *Mux) newLink(ctx context.Context, to, via Peer) *link {
	l := &link{mux: m, to: to, via: via}
	l.ctx, l.close = context.WithCancel(ctx)
	context.AfterFunc(l.ctx, func() { l.conns.Close() })
	return l
}

func (l *link) direct() bool { return l.via == Peer{} }

// connect returns a connection to the server's port, before any handshake. It is a connectFunc.
func (l *link) connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := l.open(ctx, address)
	if err != nil || l.reads == nil {
		return conn, err
	}
	return &countedConn{conn, l.reads}, nil
}

func (l *link) open(ctx context.Context, address string) (net.Conn, error) {
	if l.direct() {
		return l.firstHop(ctx, address)
	}
	conn, err := l.mux.dial(ctx, l.firstHop, l.via, Route{Kind: KindTunnel})
	if err != nil {
		// Not wrapped: ErrRejected would seem to come from the server at the far end.
		return nil, fmt.Errorf("tunnel through node %s: %v", l.via.ID, err) //nolint:errorlint // see above
	}
	if err := WriteMessage(conn, tunnelRequest{To: l.to.ID}); err != nil {
		_ = conn.Close() // the write's error is returned
		return nil, err
	}
	return conn, nil
}

// firstHop opens a connection that belongs to the link.
func (l *link) firstHop(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()
	conn, err := l.mux.network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	tracked, ok := l.conns.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return tracked, nil
}

// countedConn counts the reads that return data.
type countedConn struct {
	net.Conn
	reads *atomic.Uint64
}

// Read implements net.Conn.
func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.reads.Add(1)
	}
	return n, err
}
