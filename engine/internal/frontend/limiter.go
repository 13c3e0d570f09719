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

// connLimiter bounds the connections of clients below the number of descriptors that
// the process may have open, so that its logs, its peers and whoever wants to know
// what is wrong still get theirs. For a new client the connection is closed that
// has been idle the longest, which HTTP allows at any time; where all are busy, the
// new one is.
type connLimiter struct {
	limit int
	log   hclog.Logger

	mu struct {
		sync.Mutex
		open map[net.Conn]client
		full time.Time // when a client was last turned away, or a listener had no descriptor
		said time.Time // when the log last had a line of it
	}
}

// client is the connection of one, and since when it has been in its state.
type client struct {
	state http.ConnState
	since time.Time
}

// now is the client as it is: for brief requests its server notes that, so that they do not wait for each other here.
func (is client) now(conn net.Conn) client {
	b, ok := conn.(*brief.Conn)
	if !ok || !b.Here() {
		return is
	}
	if since, idle := b.Idle(); idle {
		return client{http.StateIdle, since}
	}
	return client{http.StateActive, is.since}
}

const (
	// ownShare is the part of the descriptors that is not for clients, ownLeast the
	// least of them: a server of three with one store has some 30 open.
	ownShare = 8
	ownLeast = 32
	// fullFor is for how long the status shows it, and how often the log may.
	fullFor = time.Minute
)

func newConnLimiter(log hclog.Logger) *connLimiter {
	c := &connLimiter{limit: math.MaxInt, log: log}
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err == nil && files.Cur < math.MaxInt32 {
		c.limit = max(1, int(files.Cur)-max(ownLeast, int(files.Cur)/ownShare))
	}
	c.mu.open = make(map[net.Conn]client)
	return c
}

// state is the ConnState of every HTTP server of the node.
func (c *connLimiter) state(conn net.Conn, s http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch s {
	case http.StateNew:
		if _, known := c.mu.open[conn]; !known && len(c.mu.open) >= c.limit && !c.evictLocked(conn) {
			return // it is closed: nobody may take it for one that is idle
		}
		c.mu.open[conn] = client{s, time.Now()}
	case http.StateActive, http.StateIdle:
		c.mu.open[conn] = client{s, time.Now()}
	case http.StateClosed, http.StateHijacked:
		delete(c.mu.open, conn)
	}
}

// quiet tells whether every connection that is open has been without a request since a time.
func (c *connLimiter) quiet(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn, is := range c.mu.open {
		is = is.now(conn)
		if is.state == http.StateActive || is.since.After(since) {
			return false
		}
	}
	return true
}

// count is how many connections are open.
func (c *connLimiter) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.open)
}

// evictLocked closes a connection for a new one, or the new one: then it returns false.
func (c *connLimiter) evictLocked(conn net.Conn) bool {
	idle := c.idlestLocked()
	for idle != nil && !c.leavesLocked(idle) {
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
		conn = t.NetConn() // TLS would say goodbye first, and wait for it
	}
	_ = conn.Close() // whoever uses it sees the error
	return idle != nil
}

// idlestLocked is the connection that has been idle the longest; nil where all are busy.
func (c *connLimiter) idlestLocked() (conn net.Conn) {
	var oldest time.Time
	for other, is := range c.mu.open {
		is = is.now(other)
		if is.state == http.StateIdle && (conn == nil || is.since.Before(oldest)) {
			conn, oldest = other, is.since
		}
	}
	return conn
}

// leavesLocked makes sure that an idle connection has not begun a request meanwhile, which may be a write. Of those that
// http.Server has, nobody can.
func (c *connLimiter) leavesLocked(conn net.Conn) bool {
	b, ok := conn.(*brief.Conn)
	return !ok || c.mu.open[conn].state == http.StateIdle || b.Leave()
}

// logLocked logs at most one line a minute.
func (c *connLimiter) logLocked(level hclog.Level, what string, err error) {
	now := time.Now()
	if now.Sub(c.mu.said) < fullFor {
		return
	}
	c.mu.said = now
	args := []any{"connections", len(c.mu.open), "limit", c.limit, "next", raiseLimit}
	if err != nil {
		args = append(args, "error", err)
	}
	c.log.Log(level, what, args...)
}

const raiseLimit = "Raise the limit of open files (ulimit -n, LimitNOFILE of systemd), or have clients share connections"

// problem is what the status shows for a minute, nil where nobody was turned away.
func (c *connLimiter) problem(now time.Time) *api.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.full.IsZero() || now.Sub(c.mu.full) > fullFor {
		return nil
	}
	return &api.Problem{
		What: "clients are turned away for want of file descriptors",
		Why:  fmt.Sprintf("%d connections are open, and %d is the most that the limit of open files leaves for clients", len(c.mu.open), c.limit),
		Next: raiseLimit, Failing: true,
	}
}

// watch has the log name it when a listener finds no descriptor left. net/http
// only tries again.
func (c *connLimiter) watch(ln net.Listener) net.Listener { return &watchedListener{ln, c} }

type watchedListener struct {
	net.Listener
	crowd *connLimiter
}

// Accept implements net.Listener.
func (l *watchedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		l.crowd.mu.Lock()
		l.crowd.mu.full = time.Now()
		l.crowd.logLocked(hclog.Error, "no file descriptor is left: new clients wait", err)
		l.crowd.mu.Unlock()
	}
	return conn, err
}
