// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// Tunnels limits how many hosts are connected at a time, because each runs a proxy command, which may be large. It is safe
// for concurrent use.
//
// A host needs a slot while it is in use, and keeps it afterwards. If all slots are taken, the connection that has been idle
// for longest is closed, and its host connects again when it is next used. Hosts within the limit therefore never wait or
// reconnect.
//
// A caller that uses one host must not wait for another one, because all users of the slots could then be waiting.
type Tunnels struct {
	mu struct {
		sync.Mutex
		limit      int
		closedSome bool
		slots      map[*Host]*slot
		waiting    []*waiter     // by due time, and then by arrival
		releases   uint64        // orders the idle slots
		changed    chan struct{} // closed and replaced when a waiter may be able to proceed; nothing is sent
	}
}

// slot is the permission of one host to be connected.
type slot struct {
	users    int
	released uint64
	// former is the connection of the previous holder, or nil. Each user closes it first, so that its process has exited.
	former *connection
}

type waiter struct{ due time.Time }

// NewTunnels returns a limit of that many connected hosts.
func NewTunnels(limit int) *Tunnels {
	t := &Tunnels{}
	t.mu.limit, t.mu.slots, t.mu.changed = limit, map[*Host]*slot{}, make(chan struct{})
	return t
}

// Raise raises the limit, if it is lower. It reports whether the limit has ever closed a connection.
func (t *Tunnels) Raise(limit int) (closedSome bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.limit = max(t.mu.limit, limit)
	t.wakeLocked()
	return t.mu.closedSome
}

// acquire waits until h has a slot. Of the hosts without one, that with the earliest due time is next.
func (t *Tunnels) acquire(ctx context.Context, h *Host, due time.Time) (*slot, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	me := &waiter{due}
	position := slices.IndexFunc(t.mu.waiting, func(w *waiter) bool { return w.due.After(due) })
	if position < 0 {
		position = len(t.mu.waiting)
	}
	t.mu.waiting = slices.Insert(t.mu.waiting, position, me)
	defer func() {
		t.mu.waiting = slices.DeleteFunc(t.mu.waiting, func(w *waiter) bool { return w == me })
		t.wakeLocked()
	}()
	for ctx.Err() == nil {
		if t.mu.slots[h] == nil && t.mu.waiting[0] == me {
			t.grantLocked(h)
		}
		if s := t.mu.slots[h]; s != nil {
			s.users++
			return s, nil
		}
		changed := t.mu.changed
		t.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		t.mu.Lock()
	}
	return nil, ended(ctx)
}

// grantLocked gives h a slot, unless all are in use.
func (t *Tunnels) grantLocked(h *Host) {
	maps.DeleteFunc(t.mu.slots, func(holder *Host, s *slot) bool { return s.users == 0 && !holder.connected() })
	if len(t.mu.slots) < t.mu.limit {
		t.mu.slots[h] = &slot{}
		return
	}
	var oldest *Host
	for holder, s := range t.mu.slots {
		if s.users == 0 && (oldest == nil || s.released < t.mu.slots[oldest].released) {
			oldest = holder
		}
	}
	if oldest != nil {
		delete(t.mu.slots, oldest)
		t.mu.closedSome = true
		t.mu.slots[h] = &slot{former: oldest.detach()}
	}
}

func (t *Tunnels) release(s *slot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.releases++
	s.users--
	s.released = t.mu.releases
	t.wakeLocked()
}

func (t *Tunnels) wakeLocked() {
	close(t.mu.changed)
	t.mu.changed = make(chan struct{})
}

// Hold waits for a slot of Config.Tunnels, and keeps it until release is called. Every operation does so itself; Hold keeps the
// connection open between several. It goes before all calls of Reserve, because its caller's timeout is already running.
func (h *Host) Hold(ctx context.Context) (release func(), err error) { return h.hold(ctx, time.Time{}) }

// Reserve is Hold for a caller that visits many machines, and starts the timeout for this one afterwards. The earliest
// deadline goes first.
func (h *Host) Reserve(ctx context.Context) (release func(), err error) {
	due, ok := ctx.Deadline()
	if !ok {
		due = time.Now().AddDate(1, 0, 0)
	}
	return h.hold(ctx, due)
}

func (h *Host) hold(ctx context.Context, due time.Time) (release func(), err error) {
	t := h.cfg.Tunnels
	if t == nil {
		return func() {}, nil
	}
	ctx, cancel := h.bound(ctx)
	defer cancel()
	s, err := t.acquire(ctx, h, due)
	if err != nil {
		return nil, err
	}
	if s.former != nil {
		s.former.close()
	}
	return sync.OnceFunc(func() { t.release(s) }), nil
}

func (h *Host) connected() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.conn != nil && !h.mu.conn.ended()
}

// detach makes an idle host forget its connection, which the caller must close.
func (h *Host) detach() *connection {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.mu.conn
	h.mu.conn = nil
	return c
}

// dialHeld is repeat for an operation that opens a channel. The host keeps its slot until the channel is closed.
func (h *Host) dialHeld(ctx context.Context, open func(*connection) (net.Conn, error)) (net.Conn, error) {
	release, err := h.Hold(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := repeat(ctx, h, h.cfg.Repeats, open)
	if err != nil || h.cfg.Tunnels == nil {
		release()
		return conn, err
	}
	return &heldConn{conn, release}, nil
}

type heldConn struct {
	net.Conn
	release func()
}

// Close implements net.Conn.
func (c *heldConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
