// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/conntable"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/httpstream"
)

// A multiplexedConn is a client node's connection that carries streams. It is charged until it is closed.
type multiplexedConn struct {
	net.Conn
	account  *admission.Conn
	release  func()
	received atomic.Uint64
}

// Read implements net.Conn.
func (c *multiplexedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(uint64(n))
	return n, err
}

// Close implements net.Conn.
func (c *multiplexedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// withStreams returns a handler for plain that lets client nodes upgrade their connections. next serves all other requests,
// and the streams of upgraded connections, with the timeouts of plain.
func (f *Frontend) withStreams(plain *http.Server, next http.Handler) http.Handler {
	cfg := multiplex.ServerConfig{
		Handler: httpstream.Handler(next, plain.ReadTimeout, plain.WriteTimeout), IdleTimeout: plain.IdleTimeout, ErrorLog: plain.ErrorLog,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			offered, _ := conntable.Unwrap(conn)
			upgraded, _ := offered.(*multiplexedConn) // nothing else is offered
			ctx = relay.WithReceived(ctx, &upgraded.received)
			return admission.WithConn(peernet.ConnContext(ctx, conn), upgraded.account)
		},
	}
	listeners := map[string]*peernet.Listener{}
	for protocol, s := range map[string]webServer{multiplex.Protocol: multiplex.NewServer(cfg), relay.HTTP2Protocol: relay.NewHTTP2Server(cfg)} {
		listeners[protocol] = peernet.NewListener(f.mux.Addr())
		f.serve(s, listeners[protocol])
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		protocol := relay.OfferedProtocol(r)
		if protocol == "" {
			next.ServeHTTP(w, r)
			return
		}
		account := admission.ConnOf(r.Context())
		refusal := account.Multiplex()
		if refusal != nil {
			account.Refuse(w, refusal)
			return
		}
		conn, err := relay.AcceptStreams(w, protocol)
		if err != nil {
			panic(http.ErrAbortHandler) // the connection is broken
		}
		release := sync.OnceFunc(func() { f.conns.Release(conn) })
		listeners[protocol].Offer(&multiplexedConn{Conn: conn, account: account, release: release}, peernet.Caller(r.Context()))
	})
}
