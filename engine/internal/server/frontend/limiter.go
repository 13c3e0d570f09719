// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/fastpath"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

const (
	// 1/reservedShare of the descriptors, and at least minReserved, are withheld from clients. A server with one store
	// in a three-server cluster has about 30 open.
	reservedShare = 8
	minReserved   = 32
	// memoryPerExcess is the memory of a node for each excess connection that it allows, because the ledger does not count those.
	memoryPerExcess = 4 << 20
	// stalledAfter is how long a connection must be idle, or its request make no progress, before a new one may replace
	// it. A connection that is in use is likely to send a write just as it is closed.
	stalledAfter = 250 * time.Millisecond
)

// descriptors is the division of a process's file descriptors. The other ports may use up to half of the reserve, and a quarter
// remains for disks and raft.
type descriptors struct {
	clients int // connections of clients
	excess  int // connections above a limit, which serve one request
}

// divideDescriptors divides a limit of open files. A node that relays needs two descriptors for each connection.
func divideDescriptors(files int, relays bool) descriptors {
	reserved := max(minReserved, files/reservedShare)
	d := descriptors{clients: files - reserved, excess: reserved / 4}
	if relays {
		d.clients /= 2
	}
	d.clients = max(d.clients, 1)
	return d
}

// forClients returns the part of a limit of open files that the ledger divides.
func forClients(files int) int { return divideDescriptors(files, false).clients }

// maxFiles returns the process's limit of open files.
func maxFiles() int {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil || files.Cur > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(files.Cur)
}

// connLimiter admits the connections of clients and client nodes to the ledger. A connection that does not fit replaces one that
// has been idle or stalled. If all are busy it is an excess connection, which serves one request: an operator's, or one whose
// own client fits the ledger. Any other receives status 429.
type connLimiter struct {
	ledger            *budget.Ledger
	controller        *admission.Controller // may be nil
	limit, perAddress int                   // perAddress is 0 if unlimited
	maxExcess         int
	log               hclog.Logger
	crowded           atomic.Bool // at least half of limit is used
	scarce            atomic.Bool // at least 15/16

	mu struct {
		sync.Mutex
		conns     map[net.Conn]*clientConn // by the connection that the listener returned
		admitted  int
		byAddress map[string]int     // the admitted connections that are not relayed
		excess    []*clientConn      // oldest first
		waiting   *waitList          // nil unless a connection recently did not fit
		refusal   *admission.Refusal // why a client was last refused, or nil
		full      time.Time          // when a client was last refused, or a listener had no descriptor
		logged    time.Time          // when that was last logged
	}
}

// standing is how a connection is counted.
type standing int

const (
	accepted standing = iota // not counted yet
	admitted
	excess
	evicted // no longer counted: it was closed, but its server has not noticed yet
)

// clientConn is a connection of a client or a client node. The limiter's mutex guards it.
type clientConn struct {
	admission.Conn
	conn     net.Conn
	fast     *fastpath.Conn // nil without the fast path
	standing standing
	state    http.ConnState
	since    time.Time // when it entered that state
}

// current returns the up-to-date state. The fast path tracks the state of its connections itself, so that its requests do
// not contend for the limiter's mutex.
func (cc *clientConn) current() (http.ConnState, time.Time) {
	if cc.fast == nil || !cc.fast.OnFastPath() {
		return cc.state, cc.since
	}
	if since, idle := cc.fast.Idle(); idle {
		return http.StateIdle, since
	}
	return http.StateActive, cc.since
}

// waiting reports whether the connection is waiting for its client, and since when.
func (cc *clientConn) waiting() (since time.Time, ok bool) {
	state, since := cc.current()
	if ok = state != http.StateActive; !ok {
		since, ok = cc.Receiving()
	}
	if !ok && cc.fast != nil {
		since, ok = cc.fast.Receiving()
	}
	return since, ok
}

// retire reports whether a replaceable connection may be closed, because it has not started a request meanwhile, which
// could be a write. Only the fast path can guarantee that; http.Server cannot.
func (cc *clientConn) retire(now time.Time) bool {
	if cc.fast == nil || !cc.fast.OnFastPath() || cc.fast.Leave() {
		return true
	}
	_, idle := cc.fast.Idle()
	since, waiting := cc.waiting()
	return waiting && !idle && now.Sub(since) >= stalledAfter
}

func newConnLimiter(ledger *budget.Ledger, limits admission.Limits, maxExcess int, log hclog.Logger) *connLimiter {
	if limits.Memory > 0 {
		maxExcess = min(maxExcess, int(max(limits.Memory/memoryPerExcess, 1)))
	}
	c := &connLimiter{ledger: ledger, limit: limits.MaxConns, perAddress: limits.MaxConnsPerClient, maxExcess: maxExcess, log: log}
	c.mu.conns, c.mu.byAddress = map[net.Conn]*clientConn{}, map[string]int{}
	return c
}

// attach makes the limiter count the connections of a server. relayed means that they come from client nodes.
func (c *connLimiter) attach(s *http.Server, relayed bool) {
	next := s.ConnContext
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if next != nil {
			ctx = next(ctx, conn)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		return admission.WithConn(ctx, &c.findLocked(conn, relayed).Conn)
	}
	s.ConnState = func(conn net.Conn, state http.ConnState) {
		c.mu.Lock()
		defer c.mu.Unlock()
		cc := c.findLocked(conn, relayed)
		cc.state, cc.since = state, time.Now()
		switch {
		case state == http.StateHijacked && relayed: // it carries views or streams, and is busy until release
			cc.state = http.StateActive
			cc.Hijacked()
		case state == http.StateClosed || state == http.StateHijacked:
			c.uncountLocked(cc)
			delete(c.mu.conns, cc.conn)
		case cc.standing == accepted:
			c.admitLocked(cc)
		case state == http.StateIdle:
			cc.Idle()
		}
	}
}

// release stops counting a connection of a client node that was taken over from its server.
func (c *connLimiter) release(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cc := c.findLocked(conn, true)
	c.uncountLocked(cc)
	delete(c.mu.conns, cc.conn)
}

// findLocked returns the record of a connection, and creates it if necessary. The two servers call their hooks in
// different orders.
func (c *connLimiter) findLocked(conn net.Conn, relayed bool) *clientConn {
	fast, _ := conn.(*fastpath.Conn)
	if fast != nil {
		conn = fast.Conn
	}
	cc := c.mu.conns[conn]
	if cc == nil {
		cc = &clientConn{conn: conn, fast: fast}
		cc.Address, _, _ = net.SplitHostPort(conn.RemoteAddr().String()) // other networks have one, empty, address
		cc.Peer = budget.Remote(conn.RemoteAddr().String())
		if relayed {
			cc.Peer = budget.Node(peernet.Caller(peernet.ConnContext(context.Background(), conn)))
		}
		raw, secured := unwrap(conn)
		cc.Secured, cc.Disconnect = secured || relayed, func() { _ = raw.Close() } // its user sees the error
		if fast != nil {
			fast.Inspect, fast.Sent = cc.Received, cc.Sent
		}
		cc.Relayed, cc.Crowded, cc.Scarce, cc.Controller = relayed, &c.crowded, &c.scarce, c.controller
		c.mu.conns[conn] = cc
	}
	return cc
}

// unwrap returns the connection below TLS. Closing a TLS connection could block on close_notify.
func unwrap(conn net.Conn) (raw net.Conn, secured bool) {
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

// admitLocked decides the standing of a new connection.
func (c *connLimiter) admitLocked(cc *clientConn) {
	if !cc.Relayed && c.perAddress > 0 && c.mu.byAddress[cc.Address] >= c.perAddress {
		cc.Refusal = &admission.Refusal{
			Limit: admission.MaxConnsPerClient, Why: fmt.Sprintf("%s has reached the limit of %d connections per client", cc.Address, c.perAddress),
			Next: "Close or share connections, or raise limits.http_max_conns_per_client",
		}
		c.addExcessLocked(cc)
		return
	}
	if cc.Refusal = cc.Admit(c.ledger); cc.Refusal != nil && c.replaceLocked(cc) {
		cc.Refusal = cc.Admit(c.ledger)
	}
	if cc.Refusal == nil {
		cc.standing = admitted
		c.countLocked(cc, 1)
		return
	}
	cc.Promoted = func() { c.promote(cc) }
	c.mu.full, c.mu.refusal = cc.since, cc.Refusal
	telemetry.Process().Counter("http.connections.refused").Add(1)
	c.logLocked(hclog.Error, "a client has used its share of connections; the remaining memory and file descriptors are reserved for disks, peers and other clients", nil)
	c.addExcessLocked(cc)
}

// addExcessLocked adds an excess connection. If there are too many, it closes the oldest one of the peer that has the most.
func (c *connLimiter) addExcessLocked(cc *clientConn) {
	cc.standing, c.mu.excess = excess, append(c.mu.excess, cc)
	if len(c.mu.excess) <= c.maxExcess {
		return
	}
	counts, victim := map[budget.Client]int{}, c.mu.excess[0]
	for _, other := range c.mu.excess {
		counts[other.Peer]++
	}
	for _, other := range c.mu.excess {
		if counts[other.Peer] > counts[victim.Peer] {
			victim = other
		}
	}
	c.evictLocked(victim)
}

// promote counts an excess connection that the ledger has admitted for the client of its request.
func (c *connLimiter) promote(cc *clientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cc.standing == excess {
		c.removeExcessLocked(cc)
		cc.standing = admitted
		c.countLocked(cc, 1)
	}
}

func (c *connLimiter) removeExcessLocked(cc *clientConn) {
	c.mu.excess = slices.DeleteFunc(c.mu.excess, func(other *clientConn) bool { return other == cc })
}

func (c *connLimiter) countLocked(cc *clientConn, delta int) {
	c.mu.admitted += delta
	c.crowded.Store(c.mu.admitted >= c.limit/2)
	c.scarce.Store(c.mu.admitted >= c.limit-c.limit/16)
	if cc.Relayed {
		return
	}
	if c.mu.byAddress[cc.Address] += delta; c.mu.byAddress[cc.Address] == 0 {
		delete(c.mu.byAddress, cc.Address)
	}
}

func (c *connLimiter) uncountLocked(cc *clientConn) {
	switch cc.standing {
	case admitted:
		c.countLocked(cc, -1)
	case excess:
		c.removeExcessLocked(cc)
	case accepted, evicted:
	}
	cc.standing = evicted
	cc.Release()
}

// replaceLocked closes a connection that has been waiting for its client for stalledAfter. It returns false if all are busy.
// A peer that already has connections can replace only its own.
func (c *connLimiter) replaceLocked(newcomer *clientConn) bool {
	now, onlyOwn := newcomer.since, c.ledger.Held(newcomer.Peer).Conns > 0
	for list := c.waitListLocked(now); ; {
		victim := list.take(newcomer.Peer, onlyOwn, now)
		if victim == nil {
			return false
		}
		if victim.retire(now) {
			c.evictLocked(victim)
			c.logLocked(hclog.Warn, "client connections exceed this node's limit or its available file descriptors: closing idle and stalled ones", nil)
			return true
		}
	}
}

// waitListLocked returns a list that has every replaceable connection.
func (c *connLimiter) waitListLocked(now time.Time) *waitList {
	if c.mu.waiting != nil && now.Sub(c.mu.waiting.created) < stalledAfter {
		return c.mu.waiting
	}
	list := newWaitList(maps.Values(c.mu.conns), now)
	c.mu.waiting = list
	time.AfterFunc(stalledAfter, func() { // it would retain the buffers of closed connections
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.mu.waiting == list {
			c.mu.waiting = nil
		}
	})
	return list
}

func (c *connLimiter) evictLocked(cc *clientConn) {
	c.uncountLocked(cc)
	cc.Disconnect()
}

// quiet reports whether no connection of a client has had a request since the given time. Client nodes do not count.
func (c *connLimiter) quiet(after time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, cc := range c.mu.conns {
		if state, since := cc.current(); !cc.Relayed && (state == http.StateActive || since.After(after)) {
			return false
		}
	}
	return true
}

// hasClients reports whether a client is connected. Client nodes do not count.
func (c *connLimiter) hasClients() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.byAddress) > 0
}

// logLocked logs at most one line a minute.
func (c *connLimiter) logLocked(level hclog.Level, what string, err error) {
	now := time.Now()
	if now.Sub(c.mu.logged) < admission.ReportWindow {
		return
	}
	c.mu.logged = now
	args := []any{"connections", c.mu.admitted, "limit", c.limit, "next", admission.RaiseMaxConns}
	if err != nil {
		args = append(args, "error", err)
	}
	c.log.Log(level, what, args...)
}

// problem returns the status entry if a client was recently refused, or nil.
func (c *connLimiter) problem(now time.Time) *api.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.full.IsZero() || now.Sub(c.mu.full) > admission.ReportWindow {
		return nil
	}
	p := &api.Problem{
		What: "clients are refused because the node has no connections or file descriptors left",
		Why:  fmt.Sprintf("%d connections are open, and the limit is %d", c.mu.admitted, c.limit),
		Next: admission.RaiseMaxConns, Failing: true,
	}
	if r := c.mu.refusal; r != nil && r.Limit != admission.MaxConns {
		p.What, p.Why, p.Next, p.Failing = "the node refuses new connections of a client", r.Why, r.Next, false
	}
	return p
}

// watch makes a listener log when it runs out of descriptors. net/http only retries.
func (c *connLimiter) watch(ln net.Listener) net.Listener { return &watchedListener{ln, c} }

type watchedListener struct {
	net.Listener
	limiter *connLimiter
}

// Accept implements net.Listener.
func (l *watchedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		l.limiter.mu.Lock()
		l.limiter.mu.full, l.limiter.mu.refusal = time.Now(), nil
		l.limiter.logLocked(hclog.Error, "no file descriptor is available: new clients must wait", err)
		l.limiter.mu.Unlock()
	}
	return conn, err
}
