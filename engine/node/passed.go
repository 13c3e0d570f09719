// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Nodes that are no servers pass on what their clients ask (client.go): requests of the HTTP API, over connections of the port
// between servers. Whoever made one has proved which node it is.

// writeHeader has the number of a write, ORIGIN-SEQ-FLOOR in hexadecimal digits.
const writeHeader = "Holdfast-Write"

// ownHeader marks what a node asks for itself, and not for a client. Clients cannot send it: package relay takes it out.
const ownHeader = "Holdfast-Own"

func writeNumber(id kv.ID) string { return fmt.Sprintf("%x-%x-%x", id.Origin, id.Seq, id.Floor) }

// parseWriteNumber gives the zero ID for what is none.
func parseWriteNumber(text string) kv.ID {
	var id kv.ID
	if n, err := fmt.Sscanf(text, "%x-%x-%x", &id.Origin, &id.Seq, &id.Floor); n != 3 || err != nil || id.Floor > id.Seq {
		return kv.ID{}
	}
	return id
}

// A handed listener accepts connections that the mux hands on.
type handed struct {
	addr   net.Addr
	conns  chan net.Conn // from the mux; never closed
	closed chan struct{} // closed by Close
	once   sync.Once
}

func newHanded(addr net.Addr) *handed {
	return &handed{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// take waits for the listener to accept it.
func (l *handed) take(conn net.Conn) {
	select {
	case l.conns <- conn:
	case <-l.closed:
		_ = conn.Close()
	}
}

// Accept implements net.Listener.
func (l *handed) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *handed) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *handed) Addr() net.Addr { return l.addr }

// acceptPassed has the mux hand over connections for requests that were passed on.
func (n *Node) acceptPassed() net.Listener {
	l := newHanded(n.mux.ln.Addr())
	n.mux.handle(route{connAPI, ""}, n.cfg.Node, func(conn net.Conn, from string) { go l.take(&carriedConn{conn, from}) })
	return l
}

// newPassedHTTP answers them: what the API answers, for a client of another node.
func (n *Node) newPassedHTTP() *http.Server {
	s := n.newHTTP(true)
	api := s.Handler
	s.ConnState = nil // nobody's client is turned away here
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if conn, ok := conn.(*carriedConn); ok {
			ctx = context.WithValue(ctx, callerNode{}, conn.from)
		}
		return ctx
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, _ := r.Context().Value(callerNode{}).(string)
		id, _ := json.Marshal(n.partitions["default"].lineage.record().ID) // strings only
		w.Header().Set(lineageHeader, string(id))
		api.ServeHTTP(w, httpapi.From(relay.Accept(w, r), &httpapi.Origin{Node: from, Own: r.Header.Get(ownHeader) != "", Write: parseWriteNumber(r.Header.Get(writeHeader))}))
	})
	return s
}
