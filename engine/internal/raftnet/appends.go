// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// Appends are in the way of every write, so they have connections of their own, on which
// they cost less than on raft's: no reflection, no copy of an entry at the follower, and no
// goroutine between the connection and raft's main loop. They have a checksum there, too.
//
// Heartbeats, votes and snapshots stay with raft's protocol, and so do appends for a server
// that knows no other.

// legacyFor is how long a server that takes appends in raft's protocol alone is not offered
// another: it may be upgraded.
const legacyFor = 10 * time.Second

// appendConns are a transport's connections for appends.
type appendConns struct {
	all peernet.ConnSet // made and accepted
	mu  struct {
		sync.Mutex
		idle  map[peernet.Peer]*appendConn // raft sends a follower one append at a time
		older map[peernet.Peer]time.Time   // when it was found to be
	}
}

// appendConn is either end of one. One goroutine uses it at a time.
type appendConn struct {
	net.Conn
	r   *bufio.Reader
	out []byte // memory to use again
}

func (a *appendConns) add(conn net.Conn) (*appendConn, error) {
	tracked, ok := a.all.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return &appendConn{Conn: tracked, r: bufio.NewReaderSize(tracked, 64<<10)}, nil
}

// take returns the idle connection to a server, if there is one, and whether the server is an older one.
func (a *appendConns) take(to peernet.Peer) (c *appendConn, older bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c = a.mu.idle[to]
	delete(a.mu.idle, to)
	return c, c == nil && time.Since(a.mu.older[to]) < legacyFor
}

func (a *appendConns) keep(to peernet.Peer, c *appendConn) {
	a.mu.Lock()
	other := a.mu.idle[to] // of a request that outlasted its term
	a.mu.idle[to] = c
	a.mu.Unlock()
	if other != nil {
		_ = other.Close() // nobody uses it
	}
}

func (a *appendConns) noteOlder(to peernet.Peer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.older[to] = time.Now()
}

func newAppendConns() *appendConns {
	a := &appendConns{}
	a.mu.idle, a.mu.older = map[peernet.Peer]*appendConn{}, map[peernet.Peer]time.Time{}
	return a
}

// write seals and writes a frame that was begun in c.out.
func (c *appendConn) write(frame []byte) error {
	peernet.SealFrame(frame)
	if cap(frame) <= 2*peernet.SoftFrameBytes {
		c.out = frame[:0]
	}
	_, err := c.Write(frame)
	return err
}

func (c *appendConn) ask(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := c.SetDeadline(time.Now().Add(raftTimeout)); err != nil {
		return err
	}
	if err := c.write(encodeAppend(peernet.BeginFrame(c.out), req)); err != nil {
		return err
	}
	answer, err := peernet.ReadFrame(c.r, nil)
	if err != nil {
		return err
	}
	return decodeAppended(answer, resp)
}

// send brings a follower an append or a heartbeat, and waits for its answer.
func (t *Transport) send(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	byRaft := func() error { return t.NetworkTransport.AppendEntries(id, target(id, addr), req, resp) }
	if heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0; heartbeat || t.dial == nil {
		return byRaft()
	}
	to := peernet.Peer{ID: string(id), Addr: string(addr)}
	c, older := t.appends.take(to)
	if older {
		return byRaft()
	}
	if c == nil {
		conn, err := t.dial(t.ctx, to, peernet.KindAppend)
		if errors.Is(err, peernet.ErrRejected) { // so says one that is just starting, too
			if err = byRaft(); err == nil {
				t.appends.noteOlder(to)
			}
			return err
		}
		if err == nil {
			c, err = t.appends.add(conn)
		}
		if err != nil {
			return err
		}
	}
	if err := c.ask(req, resp); err != nil {
		_ = c.Close() // a late answer would be taken for that of the next request
		return err
	}
	t.appends.keep(to, c)
	return nil
}

// ServeAppends answers a leader's appends until the connection or the transport ends, and closes the former.
func (t *Transport) ServeAppends(conn net.Conn) error {
	c, err := t.appends.add(conn)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()          // the leader sees it
	answers := make(chan raft.RPCResponse, 1) // from raft, one per request; never closed
	for {
		frame, err := peernet.ReadFrame(c.r, nil) // its memory becomes that of the entries
		if err != nil {
			return err
		}
		req, err := decodeAppend(frame)
		if err != nil {
			return err
		}
		t.deliver(raft.RPC{Command: req, RespChan: answers})
		select {
		case answer := <-answers:
			if err := c.write(encodeAppended(peernet.BeginFrame(c.out), answer)); err != nil {
				return err
			}
		case <-t.ctx.Done():
			return net.ErrClosed
		}
	}
}

// deliver is admit for an append whose goroutine can wait for raft's main loop itself.
func (t *Transport) deliver(rpc raft.RPC) {
	t.Observe(rpc)
	if t.newer(rpc) {
		_ = t.deliverExclusively(t.ctx, rpc) // the caller sees the end of ctx, too
		return
	}
	select {
	case t.requests <- rpc:
	case <-t.ctx.Done():
	}
}
