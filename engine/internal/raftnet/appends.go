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

// Every write waits for an append, so appends have their own connections, which are cheaper than raft's: no reflection, no
// copy of an entry on the follower, and no goroutine between the connection and raft's main loop. They also have a
// checksum.
//
// Heartbeats, votes and snapshots use raft's protocol, as do appends to a server that supports no other.

// legacyFor is how long a server that supports only raft's protocol is not offered ours. It may be upgraded meanwhile.
const legacyFor = 10 * time.Second

// appendConns are a transport's connections for appends.
type appendConns struct {
	all peernet.ConnSet // dialed and accepted
	mu  struct {
		sync.Mutex
		idle   map[peernet.Peer]*appendConn // raft sends a follower one append at a time
		legacy map[peernet.Peer]time.Time   // when a server was found to support only raft's protocol
	}
}

func newAppendConns() *appendConns {
	a := &appendConns{}
	a.mu.idle, a.mu.legacy = map[peernet.Peer]*appendConn{}, map[peernet.Peer]time.Time{}
	return a
}

func (a *appendConns) add(conn net.Conn) (*appendConn, error) {
	tracked, ok := a.all.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return &appendConn{Conn: tracked, r: bufio.NewReaderSize(tracked, 64<<10)}, nil
}

// take removes and returns the idle connection to a server, if any, and reports whether to use raft's protocol instead.
func (a *appendConns) take(to peernet.Peer) (c *appendConn, legacy bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c = a.mu.idle[to]
	delete(a.mu.idle, to)
	return c, c == nil && time.Since(a.mu.legacy[to]) < legacyFor
}

func (a *appendConns) keep(to peernet.Peer, c *appendConn) {
	a.mu.Lock()
	other := a.mu.idle[to] // from a request that outlasted its term
	a.mu.idle[to] = c
	a.mu.Unlock()
	if other != nil {
		_ = other.Close() // it is idle
	}
}

func (a *appendConns) markLegacy(to peernet.Peer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.legacy[to] = time.Now()
}

// appendConn is either end of a connection for appends. One goroutine uses it at a time.
type appendConn struct {
	net.Conn
	r   *bufio.Reader
	out []byte // buffer for reuse
}

// write seals and writes a frame that was started in c.out.
func (c *appendConn) write(frame []byte) error {
	peernet.SealFrame(frame)
	if cap(frame) <= 2*peernet.SoftFrameBytes {
		c.out = frame[:0]
	}
	_, err := c.Write(frame)
	return err
}

func (c *appendConn) roundTrip(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := c.SetDeadline(time.Now().Add(raftTimeout)); err != nil {
		return err
	}
	if err := c.write(encodeAppend(peernet.BeginFrame(c.out), req)); err != nil {
		return err
	}
	response, err := peernet.ReadFrame(c.r, nil)
	if err != nil {
		return err
	}
	return decodeAppended(response, resp)
}

// send sends an append or a heartbeat to a follower, and waits for the response.
func (t *Transport) send(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	viaRaft := func() error { return t.NetworkTransport.AppendEntries(id, target(id, addr), req, resp) }
	if heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0; heartbeat || t.dial == nil {
		return viaRaft()
	}
	to := peernet.Peer{ID: string(id), Addr: string(addr)}
	c, legacy := t.appends.take(to)
	if legacy {
		return viaRaft()
	}
	if c == nil {
		conn, err := t.dial(t.ctx, to, peernet.KindAppend)
		if errors.Is(err, peernet.ErrRejected) { // also from a server that is still starting
			if err = viaRaft(); err == nil {
				t.appends.markLegacy(to)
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
	if err := c.roundTrip(req, resp); err != nil {
		_ = c.Close() // a late response would be mistaken for that of the next request
		return err
	}
	t.appends.keep(to, c)
	return nil
}

// ServeAppends serves a leader's appends until the connection fails or the transport is closed. It closes the connection.
func (t *Transport) ServeAppends(conn net.Conn) error {
	c, err := t.appends.add(conn)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()            // the leader sees it
	responses := make(chan raft.RPCResponse, 1) // from raft, one per request; never closed
	for {
		frame, err := peernet.ReadFrame(c.r, nil) // the entries alias it
		if err != nil {
			return err
		}
		req, err := decodeAppend(frame)
		if err != nil {
			return err
		}
		t.deliver(raft.RPC{Command: req, RespChan: responses})
		select {
		case response := <-responses:
			if err := c.write(encodeAppended(peernet.BeginFrame(c.out), response)); err != nil {
				return err
			}
		case <-t.ctx.Done():
			return net.ErrClosed
		}
	}
}

// deliver is like admit, for an append whose goroutine can wait for raft's main loop itself.
func (t *Transport) deliver(rpc raft.RPC) {
	t.Observe(rpc)
	if t.newer(rpc) {
		_ = t.deliverExclusively(t.ctx, rpc) // the caller also watches ctx
		return
	}
	select {
	case t.requests <- rpc:
	case <-t.ctx.Done():
	}
}
