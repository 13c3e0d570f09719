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
// Heartbeats, votes and snapshots use raft's protocol, as does an append to a server that is still starting.

// appendConns are a transport's connections for appends.
type appendConns struct {
	all peernet.ConnSet // dialed and accepted
	mu  struct {
		sync.Mutex
		idle map[peernet.Peer]*appendConn // between single appends; a pipeline owns its connection
	}
}

func newAppendConns() *appendConns {
	a := &appendConns{}
	a.mu.idle = map[peernet.Peer]*appendConn{}
	return a
}

func (a *appendConns) add(conn net.Conn) (*appendConn, error) {
	tracked, ok := a.all.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return &appendConn{Conn: tracked, r: bufio.NewReaderSize(tracked, 64<<10)}, nil
}

// take removes and returns the idle connection to a server, or nil.
func (a *appendConns) take(to peernet.Peer) *appendConn {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.mu.idle[to]
	delete(a.mu.idle, to)
	return c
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
	c := t.appends.take(to)
	if c == nil {
		var err error
		c, err = t.connect(t.ctx, to)
		if errors.Is(err, peernet.ErrRejected) { // a server that is starting accepts raft's connections first
			return viaRaft()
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
