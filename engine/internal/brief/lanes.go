// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package brief

import (
	"bufio"
	"bytes"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lanes"
)

// A client may have its requests share a connection (package lanes). Each lane
// is then a Conn, served as any other; the connection below is the one that the
// server's hook ConnState knows, and as busy as the busiest of its lanes.

const (
	// lanesEach is how many lanes a connection may have.
	lanesEach = 1024
	// lanesMost bounds those of all connections: each takes some 16 KiB.
	lanesMost = 16 * lanesEach
)

// trunk is what lanes have in common.
type trunk struct {
	conn     *Conn
	carrier  *lanes.Trunk
	template *http.Request // of all their requests

	busy  atomic.Int64 // lanes that have a request; gone where none may have one any more
	since atomic.Int64 // when the last of them was answered, in nanoseconds since 1970

	mu struct {
		sync.Mutex
		open int // lanes
	}
}

// asksForLanes tells whether a head is the question for lanes, and has passed no proxy.
func asksForLanes(head []byte) bool {
	if !bytes.Contains(head, []byte(lanes.Protocol)) {
		return false
	}
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(head)))
	if err != nil || r.Method != http.MethodGet || r.ContentLength != 0 {
		return false
	}
	for name := range r.Header {
		if name == "Via" || name == "Forwarded" || name == "X-Real-Ip" || strings.HasPrefix(name, "X-Forwarded-") {
			return false
		}
	}
	return r.Header.Get("Upgrade") == lanes.Protocol && r.Header.Get("Connection") == lanes.Connection
}

// carry serves the lanes of a client that has asked for them in a head, until the
// connection ends; false where it has not, or there is no room for more.
func (c *Conn) carry(head []byte, l *listener) bool {
	if !c.server.Multiplexing || c.over != nil || !asksForLanes(head) {
		return false
	}
	if c.server.promised.Add(lanesEach) > lanesMost {
		c.server.promised.Add(-lanesEach)
		return false // http.Server answers what was asked, as if nobody knew of lanes
	}
	defer c.server.promised.Add(-lanesEach)
	c.from += len(head)
	t := &trunk{conn: c, template: c.template}
	t.since.Store(time.Now().UnixNano())
	t.carrier = lanes.New(c.Conn, lanesEach, func(conn net.Conn) {
		lane := &Conn{Conn: conn, server: c.server, tls: c.tls, cancel: func() {}, over: t}
		if c.server.add(lane) {
			t.add()
			go lane.serve(t.template.Context(), l)
		}
	})
	c.lanes.Store(t)
	t.leave()
	agreed := "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + lanes.Protocol + "\r\n" +
		lanes.RoomHeader + ": " + strconv.Itoa(lanesEach) + "\r\n\r\n"
	if _, err := c.Write([]byte(agreed)); err == nil {
		_ = c.SetDeadline(after(time.Now(), c.server.IdleTimeout)) // a broken connection shows by itself
		_ = t.carrier.Run(c)                                       // the client sees the error, too
	}
	return true
}

// leave ends a connection whose server ends, once no lane has a request.
func (t *trunk) leave() {
	if t.conn.server.ending.Load() && t.conn.Leave() {
		t.carrier.Leave()
	}
}

// add notes that a lane began, and remove that one ended. A connection without
// lanes is one that is idle.
func (t *trunk) add() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.open++; t.mu.open == 1 {
		_ = t.conn.SetReadDeadline(time.Time{}) // a broken connection shows by itself
	}
}

func (t *trunk) remove(busy bool) {
	if busy {
		t.finish(time.Now())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.open--; t.mu.open == 0 {
		_ = t.conn.SetReadDeadline(after(time.Now(), t.conn.server.IdleTimeout)) // a broken connection shows by itself
	}
}

// begin notes that a lane has a request; false where the connection is left.
func (t *trunk) begin() bool {
	for {
		n := t.busy.Load()
		if n == gone {
			return false
		}
		if t.busy.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// finish notes that it was answered.
func (t *trunk) finish(now time.Time) {
	t.since.Store(now.UnixNano())
	if t.busy.Add(-1) == 0 {
		t.leave()
	}
}

// idle tells since when no lane has a request.
func (t *trunk) idle() (since time.Time, ok bool) {
	return time.Unix(0, t.since.Load()), t.busy.Load() == 0
}

// own is the connection that a client has made.
func (c *Conn) own() net.Conn {
	if c.over != nil {
		return c.over.conn.Conn
	}
	return c.Conn
}

// hook is ConnState, which knows the connections that clients have made, and no lanes.
func (s *Server) hook(next func(net.Conn, http.ConnState)) func(net.Conn, http.ConnState) {
	return func(conn net.Conn, is http.ConnState) {
		if c, ok := conn.(*Conn); ok && c.over != nil {
			if is == http.StateClosed || is == http.StateHijacked {
				c.over.remove(true) // http.Server had it, for one request at least
			}
			return
		}
		if next != nil {
			next(conn, is)
		}
	}
}
