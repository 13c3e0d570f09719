// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package conntable tracks the open connections of a node's HTTP API. It admits each one to the ledger, limits those of one
// address, and tells a node that drains whether its clients have left. It also divides the file descriptors of the process.
package conntable

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/connstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/fastpath"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const (
	// 1/reservedShare of the descriptors, and at least minReserved, are withheld from clients. A server with one store
	// in a three-server cluster has about 30 open.
	reservedShare = 8
	minReserved   = 32
	// memoryPerSpare is the memory of a node for each spare connection that it allows, because those are not charged any.
	memoryPerSpare = 4 << 20
)

// Descriptors is the division of a process's file descriptors. The other ports may use up to half of the reserve, and a quarter
// remains for disks and raft.
type Descriptors struct {
	Clients int // what the ledger divides
	Spare   int // for connections above a limit, which serve one request
}

// DivideDescriptors divides a limit of open files.
func DivideDescriptors(files int) Descriptors {
	reserved := max(minReserved, files/reservedShare)
	return Descriptors{Clients: max(files-reserved, 1), Spare: reserved / 4}
}

// A Table has the open connections of the HTTP API, from clients and from client nodes. It gives each its account, and counts
// those of an address. The ledger decides which ones stay.
type Table struct {
	controller  *admission.Controller
	limits      admission.Limits
	spare       *budget.Cap
	addressFull *budget.Refusal

	mu struct {
		sync.Mutex
		conns     map[net.Conn]*clientConn // by the connection that the listener returned
		byAddress map[budget.Client]int    // the connections that are counted. Invariant: no value is 0.
	}
}

// A clientConn is a connection of a client or a client node.
type clientConn struct {
	admission.Conn
	counted bool   // it counts for its address
	closed  func() // may be nil; guarded by the table's lock
}

// New returns an empty table. At most spare connections above a limit are accepted, for one request each.
func New(controller *admission.Controller, limits admission.Limits, spare int) *Table {
	if limits.Memory > 0 {
		spare = min(spare, int(max(limits.Memory/memoryPerSpare, 1)))
	}
	t := &Table{controller: controller, limits: limits, spare: controller.NewSpareConns(spare)}
	t.addressFull = &budget.Refusal{
		Limit: admission.MaxConnsPerClient, Severity: budget.Policy,
		Why:  fmt.Sprintf("an address has reached the limit of %d connections per client", limits.MaxConnsPerClient),
		Next: "Close or share connections, or raise limits.http_max_conns_per_client",
	}
	t.mu.conns = map[net.Conn]*clientConn{}
	t.mu.byAddress = map[budget.Client]int{}
	return t
}

// Attach enters the connections of a server, which must then be passed to fastpath.New. relayed means that they come from client
// nodes.
func (t *Table) Attach(s *http.Server, relayed bool) {
	next := s.ConnContext
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if next != nil {
			ctx = next(ctx, conn)
		}
		if cc := t.find(conn); cc != nil {
			return admission.WithConn(ctx, &cc.Conn)
		}
		return ctx
	}
	s.ConnState = func(conn net.Conn, state http.ConnState) {
		fast, ok := conn.(*fastpath.Conn)
		switch {
		case !ok: // its TLS handshake has failed, and net/http only reports that
		case state == http.StateNew && fast.Account == nil: // net/http repeats the state after a handover
			t.add(fast, relayed)
		case state == http.StateHijacked && relayed: // it carries views or streams until Release
			t.find(fast.Conn).Hijacked()
		case state == http.StateClosed || state == http.StateHijacked:
			t.Release(fast)
		}
	}
}

func (t *Table) find(conn net.Conn) *clientConn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.conns[conn]
}

// OnRelease calls closed once the table no longer has a connection.
func (t *Table) OnRelease(conn net.Conn, closed func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cc := t.mu.conns[conn]; cc != nil {
		cc.closed = closed
	} else {
		closed()
	}
}

// add admits a new connection.
func (t *Table) add(fast *fastpath.Conn, relayed bool) {
	raw, secured := Unwrap(fast.Conn)
	cc := &clientConn{Conn: admission.Conn{
		Peer: budget.Remote(fast.RemoteAddr().String()), Relayed: relayed, Secured: secured || relayed, State: &fast.State, Controller: t.controller,
		Disconnect: func() { _ = raw.Close() }, // its user sees the error
	}}
	if relayed {
		cc.Peer = budget.Node(peernet.Caller(peernet.ConnContext(context.Background(), fast.Conn)))
	}
	fast.Account = cc
	cc.Admit(t.enter(fast.Conn, cc), t.spare)
}

// enter adds a connection to the table, and returns a refusal if its address has too many.
func (t *Table) enter(conn net.Conn, cc *clientConn) *budget.Refusal {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.conns[conn] = cc
	if cc.Relayed {
		return nil
	}
	if limit := t.limits.MaxConnsPerClient; limit > 0 && t.mu.byAddress[cc.Peer] >= limit {
		return t.addressFull
	}
	cc.counted = true
	t.mu.byAddress[cc.Peer]++
	return nil
}

// Release removes a connection that is closed, and stops charging it.
func (t *Table) Release(conn net.Conn) {
	if fast, ok := conn.(*fastpath.Conn); ok {
		conn = fast.Conn
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	cc := t.mu.conns[conn]
	if cc == nil {
		return
	}
	delete(t.mu.conns, conn)
	cc.Release()
	if cc.closed != nil {
		cc.closed()
	}
	if cc.counted {
		t.mu.byAddress[cc.Peer]--
	}
	if t.mu.byAddress[cc.Peer] == 0 {
		delete(t.mu.byAddress, cc.Peer)
	}
}

// Unwrap returns the connection below TLS. Closing a TLS connection could block on close_notify.
func Unwrap(conn net.Conn) (raw net.Conn, secured bool) {
	for {
		wrapper, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return conn, secured
		}
		if _, ok := conn.(*tls.Conn); ok {
			secured = true
		}
		conn = wrapper.NetConn()
	}
}

// Quiet reports whether no connection of a client has had a request since the given time. Client nodes do not count.
func (t *Table) Quiet(after time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, cc := range t.mu.conns {
		phase, since := cc.State.Load()
		if !cc.Relayed && (phase == connstate.Serving || phase == connstate.Body || since.After(after)) {
			return false
		}
	}
	return true
}

// HasClients reports whether a client is connected. Client nodes do not count.
func (t *Table) HasClients() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.mu.byAddress) > 0
}

// Observe sets the metrics of the connections.
func (t *Table) Observe(metrics *telemetry.Sink) {
	t.mu.Lock()
	defer t.mu.Unlock()
	label := telemetry.Label{Name: "resource", Value: "connections"}
	metrics.Gauge("budget.used", label).Set(float64(len(t.mu.conns)))
	metrics.Gauge("budget.limit", label).Set(float64(t.limits.MaxConns))
}
