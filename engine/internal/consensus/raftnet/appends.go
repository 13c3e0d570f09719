// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Every write waits for an append, so appends have their own connections, which are cheaper than raft's: no reflection, and no
// copy of an entry on the follower. They also have a checksum.
//
// Heartbeats, votes and snapshots use raft's protocol, as do appends to a server that supports no other.

// legacyFor is how long appends fall back to raft's protocol after a server has rejected the append protocol. The
// server may be upgraded meanwhile.
const legacyFor = 10 * time.Second

// appendConns are a transport's connections for appends.
type appendConns struct {
	all peernet.ConnSet // dialed and accepted
	mu  struct {
		sync.Mutex
		idle   map[peernet.Peer]*appendConn // between single appends; a pipeline owns its connection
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
	other := a.mu.idle[to] // non-nil if a request outlasted its term and returned its connection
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

// appendConn is either end of a connection for appends. One goroutine may read while another writes.
type appendConn struct {
	net.Conn
	r   *bufio.Reader
	out []byte // buffer for reuse
}

// write writes frames that were built in c.out.
func (c *appendConn) write(frames []byte) error {
	if cap(frames) <= 2*peernet.SoftFrameBytes {
		c.out = frames[:0]
	}
	_, err := c.Write(frames)
	return err
}

func (c *appendConn) writeRequest(req *raft.AppendEntriesRequest) error {
	if err := c.SetWriteDeadline(time.Now().Add(raftTimeout)); err != nil {
		return err
	}
	frame := encodeAppend(peernet.BeginFrame(c.out), req)
	peernet.SealFrame(frame)
	return c.write(frame)
}

// writeResponses writes the same response for count requests.
func (c *appendConn) writeResponses(response raft.RPCResponse, count int) error {
	frames := encodeAppended(peernet.BeginFrame(c.out), response)
	peernet.SealFrame(frames)
	for size := len(frames); count > 1; count-- {
		frames = append(frames, frames[:size]...)
	}
	return c.write(frames)
}

func (c *appendConn) readResponse(resp *raft.AppendEntriesResponse) error {
	if err := c.SetReadDeadline(time.Now().Add(raftTimeout)); err != nil {
		return err
	}
	frame, err := peernet.ReadFrame(c.r, nil)
	if err != nil {
		return err
	}
	return decodeAppended(frame, resp)
}

func (c *appendConn) roundTrip(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := c.writeRequest(req); err != nil {
		return err
	}
	return c.readResponse(resp)
}

// send sends an append or a heartbeat to a follower, and waits for the response.
func (t *Transport) send(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.stores.sending(id, req)
	viaRaft := func() error { return t.NetworkTransport.AppendEntries(id, target(id, addr), req, resp) }
	if isHeartbeat(req) {
		end := t.heartbeats.begin(id)
		defer end()
		return viaRaft()
	}
	if t.dial == nil {
		return viaRaft()
	}
	to := peernet.Peer{ID: string(id), Addr: string(addr)}
	c, legacy := t.appends.take(to)
	if legacy {
		return viaRaft()
	}
	if c == nil {
		var err error
		c, err = t.connect(t.ctx, to)
		if errors.Is(err, peernet.ErrRejected) { // also from a server that is still starting
			if err = viaRaft(); err == nil {
				t.appends.markLegacy(to)
			}
			return err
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

func (t *Transport) connect(ctx context.Context, to peernet.Peer) (*appendConn, error) {
	conn, err := t.dial(ctx, to, peernet.KindAppend)
	if err != nil {
		return nil, err
	}
	return t.appends.add(conn)
}

func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && len(req.Entries) == 0
}
