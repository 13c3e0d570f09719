// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Once a follower has accepted an append, the leader sends the following ones without waiting for responses. The pipeline of
// raft's own transport is not used: its responses would bypass the lease and ahead.go, and its sender can block forever after
// a rejected append. This one follows four rules:
//
//  1. Raft sees responses in order, and each success only after Transport.accepted has returned.
//  2. The lease counts from when the acknowledged request was sent.
//  3. After a rejection or an error, no sender stays blocked.
//  4. An error never reaches raft as a response, because raft counts every response as contact with the follower.

const (
	// windowBytes and windowAppends limit the requests that have no response yet, on the leader and on the follower.
	windowBytes   = 8 << 20
	windowAppends = 256
)

// weightOf returns the share of a window that a request occupies.
func weightOf(req *raft.AppendEntriesRequest) int64 {
	return int64(min(max(sizeOf(req.Entries), windowBytes/windowAppends), windowBytes))
}

// pipeline implements raft.AppendPipeline. It runs receive and announce until Close or the first failure.
type pipeline struct {
	t      *Transport
	id     raft.ServerID
	conn   *appendConn
	window *semaphore.Weighted

	sent      chan *pipelined        // send → receive; the window keeps it from filling; never closed
	responses chan raft.AppendFuture // receive → raft; unbuffered; never closed

	unreported   *unreportedCommit
	acknowledged atomic.Uint64 // the last entry whose acknowledgement raft has received

	// turn is held while sending, and guards last and used. It is a channel because its holder waits for the window.
	turn chan struct{}
	used time.Time                 // when the previous request was sent
	last raft.AppendEntriesRequest // an empty request that continues the previous one; zero before the first

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// pipelined is a request in a pipeline. It implements raft.AppendFuture for raft, which inspects it only once it has been
// received from Consumer.
type pipelined struct {
	start time.Time
	req   *raft.AppendEntriesRequest
	resp  raft.AppendEntriesResponse
}

func (*pipelined) Error() error                            { return nil }
func (f *pipelined) Start() time.Time                      { return f.start }
func (f *pipelined) Request() *raft.AppendEntriesRequest   { return f.req }
func (f *pipelined) Response() *raft.AppendEntriesResponse { return &f.resp }

// AppendEntriesPipeline implements raft.Transport. Raft calls it after a successful append, whose connection the pipeline
// takes over. An append through raft's protocol leaves none, and raft then tries again after the next.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	conn := t.appends.take(peernet.Peer{ID: string(id), Addr: string(addr)})
	if conn == nil {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	p := &pipeline{
		t: t, id: id, conn: conn, window: semaphore.NewWeighted(windowBytes), sent: make(chan *pipelined, windowAppends),
		responses: make(chan raft.AppendFuture), unreported: newUnreportedCommit(), turn: make(chan struct{}, 1),
	}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	context.AfterFunc(p.ctx, func() { _ = conn.Close() }) // unblocks a read or a write
	t.pipelines.add(p)
	p.wg.Go(p.receive)
	p.wg.Go(p.announce)
	return p, nil
}

// AppendEntries implements raft.AppendPipeline. It blocks while the window is full. Afterwards req is the last request that
// was sent, and raft continues from there.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (future raft.AppendFuture, err error) {
	if !p.lock() {
		return nil, raft.ErrPipelineShutdown
	}
	defer p.unlock()
	if p.mayOmit(req) {
		return &pipelined{start: time.Now(), req: req}, nil // raft expects no response to a particular request
	}
	b := p.t.newBacklog(p.id, req)
	for part := b.next(contract.MaxEntryBytes); part != nil; part = b.next(contract.MaxEntryBytes) {
		if future, err = p.send(part); err != nil {
			return nil, err
		}
		*req = *part
	}
	return future, nil
}

func (p *pipeline) lock() bool {
	select {
	case p.turn <- struct{}{}:
		return true
	case <-p.ctx.Done():
		return false
	}
}

func (p *pipeline) unlock() { <-p.turn }

// send writes one request. The caller holds turn.
func (p *pipeline) send(req *raft.AppendEntriesRequest) (*pipelined, error) {
	if p.window.Acquire(p.ctx, weightOf(req)) != nil {
		return nil, raft.ErrPipelineShutdown
	}
	if p.t.HasGivenUp(req.Term) {
		p.cancel()
		return nil, errGivenUp
	}
	f, end := &pipelined{start: time.Now(), req: req}, endOf(req)
	p.t.stores.sending(p.id, req)
	p.unreported.reported(req.LeaderCommitIndex)
	p.last, p.used = *req, f.start
	p.last.Entries, p.last.PrevLogEntry, p.last.PrevLogTerm = nil, end.Index, end.Term
	if err := p.conn.writeRequest(req); err != nil {
		p.cancel()
		return nil, err
	}
	p.sent <- f
	return f, nil
}

// receive passes responses to raft. When it returns, the next append fails, and raft resumes with single appends after the
// last acknowledged entry.
func (p *pipeline) receive() {
	defer p.cancel()
	for {
		var f *pipelined
		select {
		case f = <-p.sent:
		case <-p.ctx.Done():
			return
		}
		if p.conn.readResponse(&f.resp) != nil {
			return
		}
		success := f.resp.Success && f.resp.Term <= f.req.Term
		if success && p.t.accepted(p.id, f.req, f.start) != nil {
			return
		}
		select {
		case p.responses <- f:
		case <-p.ctx.Done():
			return
		}
		if !success {
			return // raft reads no further response
		}
		p.acknowledged.Store(endOf(f.req).Index)
		p.window.Release(weightOf(f.req))
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.cancel()
	p.t.pipelines.remove(p)
	p.wg.Wait()
	return nil
}
