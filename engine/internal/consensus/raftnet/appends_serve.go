// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"net"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// ServeAppends serves a leader's appends until the connection fails or the transport is closed. It closes the connection.
//
// Appends that arrive while raft writes the previous one are merged, so that they share one sync. Each receives the response
// to the merged append.
func (t *Transport) ServeAppends(conn net.Conn) error {
	c, err := t.appends.add(conn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(t.ctx)
	var reader sync.WaitGroup
	defer func() {
		cancel()
		_ = c.Close() // the leader sees it
		reader.Wait()
	}()
	in := &inbox{window: semaphore.NewWeighted(windowBytes), queue: make(chan *raft.AppendEntriesRequest, windowAppends)}
	reader.Go(func() { in.fill(ctx, c, t.Observe) })
	responses := make(chan raft.RPCResponse, 1) // from raft, one per request; never closed
	for {
		b := in.next()
		if b.req == nil {
			return in.err
		}
		t.deliver(raft.RPC{Command: b.req, RespChan: responses})
		select {
		case response := <-responses:
			if err := c.writeResponses(response, b.count); err != nil {
				return err
			}
			in.window.Release(b.weight)
		case <-t.ctx.Done():
			return net.ErrClosed
		}
	}
}

// deliver is like admit, for an append whose goroutine can wait for raft's main loop itself.
func (t *Transport) deliver(rpc raft.RPC) {
	if t.refusesLeader(rpc) {
		return
	}
	limitCommit(rpc)
	if t.newer(rpc) {
		_ = t.deliverExclusively(t.ctx, rpc) // the caller also watches ctx
		return
	}
	select {
	case t.requests <- rpc:
	case <-t.ctx.Done():
	}
}

// An inbox holds the appends that a follower has read and not yet passed to raft.
type inbox struct {
	window *semaphore.Weighted
	queue  chan *raft.AppendEntriesRequest // fill → next; the window keeps it from filling; closed by fill, after err is set
	err    error
	head   *raft.AppendEntriesRequest // taken from queue, and not merged
}

// A batch is count appends that were merged into req.
type batch struct {
	req    *raft.AppendEntriesRequest
	count  int
	weight int64
}

// fill reads appends until the connection fails, and passes each to observe on arrival.
func (in *inbox) fill(ctx context.Context, c *appendConn, observe func(raft.RPC)) {
	defer close(in.queue)
	for {
		var frame []byte // the entries alias it
		var req *raft.AppendEntriesRequest
		if frame, in.err = peernet.ReadFrame(c.r, nil); in.err != nil {
			return
		}
		if req, in.err = decodeAppend(frame); in.err != nil {
			return
		}
		observe(raft.RPC{Command: req})
		if in.err = in.window.Acquire(ctx, weightOf(req)); in.err != nil {
			return
		}
		in.queue <- req
	}
}

// next waits for an append, and merges the waiting ones that continue it. Once the queue is closed and empty, it
// returns a batch without a request.
func (in *inbox) next() batch {
	req := in.head
	if in.head = nil; req == nil {
		if req = <-in.queue; req == nil {
			return batch{}
		}
	}
	b := batch{req: req, count: 1, weight: weightOf(req)}
	for len(in.queue) > 0 {
		more := <-in.queue
		if !continues(req, more) {
			in.head = more
			break
		}
		req.Entries, req.LeaderCommitIndex = append(req.Entries, more.Entries...), max(req.LeaderCommitIndex, more.LeaderCommitIndex)
		b.count, b.weight = b.count+1, b.weight+weightOf(more)
	}
	return b
}

// continues reports whether the success of one merged append implies the success of both requests.
func continues(req, more *raft.AppendEntriesRequest) bool {
	return more.Term == req.Term && endOf(req) == position{Term: more.PrevLogTerm, Index: more.PrevLogEntry} &&
		len(req.Entries)+len(more.Entries) <= maxEntries
}
