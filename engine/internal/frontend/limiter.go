// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/brief"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

const (
	// 1/reservedShare of the descriptors, and at least minReserved, are not for clients. One of three servers with one
	// store has about 30 open.
	reservedShare = 8
	minReserved   = 32
	// refusalWindow is how long the status shows a refusal, and the minimum time between log lines.
	refusalWindow = time.Minute
)

// connLimiter keeps client connections below the process's limit of open files, so that descriptors remain for logs, peers
// and diagnosis. At the limit, a new client replaces the connection that has been idle the longest, which HTTP allows at
// any time. If all are busy, the new connection is closed.
type connLimiter struct {
	limit int
	log   hclog.Logger

	mu struct {
		sync.Mutex
		open   map[net.Conn]clientConn
		full   time.Time // when a client was last refused, or a listener had no descriptor
		logged time.Time // when that was last logged
	}
}

// clientConn is the state of a client's connection, and when it entered that state.
type clientConn struct {
	state http.ConnState
	since time.Time
}

// current returns the up-to-date state. The fast path tracks the state of its connections itself, so that its requests do
// not contend for the limiter's mutex.
func (cc clientConn) current(conn net.Conn) clientConn {
	b, ok := conn.(*brief.Conn)
	if !ok || !b.Here() {
		return cc
	}
	if since, idle := b.Idle(); idle {
		return clientConn{http.StateIdle, since}
	}
	return clientConn{http.StateActive, cc.since}
}

func newConnLimiter(log hclog.Logger) *connLimiter {
	c := &connLimiter{limit: math.MaxInt, log: log}
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err == nil && files.Cur < math.MaxInt32 {
		c.limit = max(1, int(files.Cur)-max(minReserved, int(files.Cur)/reservedShare))
	}
	c.mu.open = make(map[net.Conn]clientConn)
	return c
}

// state is the http.Server.ConnState of the listeners for clients.
func (c *connLimiter) state(conn net.Conn, s http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch s {
	case http.StateNew:
		if _, known := c.mu.open[conn]; !known && len(c.mu.open) >= c.limit && !c.evictLocked(conn) {
			return // it is closed, and must not be mistaken for an idle connection
		}
		c.mu.open[conn] = clientConn{s, time.Now()}
	case http.StateActive, http.StateIdle:
		c.mu.open[conn] = clientConn{s, time.Now()}
	case http.StateClosed, http.StateHijacked:
		delete(c.mu.open, conn)
	}
}

// quiet reports whether no open connection has had a request since the given time.
func (c *connLimiter) quiet(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn, cc := range c.mu.open {
		cc = cc.current(conn)
		if cc.state == http.StateActive || cc.since.After(since) {
			return false
		}
	}
	return true
}

// count returns the number of open connections.
func (c *connLimiter) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.open)
}

// evictLocked closes an idle connection in favor of conn. If none is idle, it closes conn and returns false.
func (c *connLimiter) evictLocked(conn net.Conn) bool {
	idle := c.idlestLocked()
	for idle != nil && !c.retireLocked(idle) {
		idle = c.idlestLocked()
	}
	if idle != nil {
		conn = idle
		delete(c.mu.open, conn)
		c.logLocked(hclog.Warn, "clients keep more connections open than this process has file descriptors for: those that are idle the longest are closed", nil)
	} else {
		c.mu.full = time.Now()
		telemetry.Process().Counter("http.connections.refused").Add(1)
		c.logLocked(hclog.Error, "a client was turned away: all connections are busy, and the other file descriptors are for disks and peers", nil)
	}
	if t, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = t.NetConn() // closing the TLS connection could block on close_notify
	}
	_ = conn.Close() // its user sees the error
	return idle != nil
}

// idlestLocked returns the connection that has been idle the longest, or nil if all are busy.
func (c *connLimiter) idlestLocked() (conn net.Conn) {
	var oldest time.Time
	for other, cc := range c.mu.open {
		cc = cc.current(other)
		if cc.state == http.StateIdle && (conn == nil || cc.since.Before(oldest)) {
			conn, oldest = other, cc.since
		}
	}
	return conn
}

// retireLocked reports whether an idle connection may be closed, because it has not started a request meanwhile, which
// could be a write. Only the fast path can guarantee that; http.Server cannot.
func (c *connLimiter) retireLocked(conn net.Conn) bool {
	b, ok := conn.(*brief.Conn)
	return !ok || c.mu.open[conn].state == http.StateIdle || b.Leave()
}

// logLocked logs at most one line a minute.
func (c *connLimiter) logLocked(level hclog.Level, what string, err error) {
	now := time.Now()
	if now.Sub(c.mu.logged) < refusalWindow {
		return
	}
	c.mu.logged = now
	args := []any{"connections", len(c.mu.open), "limit", c.limit, "next", raiseLimit}
	if err != nil {
		args = append(args, "error", err)
	}
	c.log.Log(level, what, args...)
}

const raiseLimit = "Raise the limit of open files (ulimit -n, LimitNOFILE of systemd), or have clients share connections"

// problem returns the status entry if a client was refused within refusalWindow, or nil.
func (c *connLimiter) problem(now time.Time) *api.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.full.IsZero() || now.Sub(c.mu.full) > refusalWindow {
		return nil
	}
	return &api.Problem{
		What: "clients are turned away for want of file descriptors",
		Why:  fmt.Sprintf("%d connections are open, and %d is the most that the limit of open files leaves for clients", len(c.mu.open), c.limit),
		Next: raiseLimit, Failing: true,
	}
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
		l.limiter.mu.full = time.Now()
		l.limiter.logLocked(hclog.Error, "no file descriptor is left: new clients wait", err)
		l.limiter.mu.Unlock()
	}
	return conn, err
}
