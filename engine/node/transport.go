// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/readiness"
)

// errStalledNode is what a node whose disks all hang says to a request that
// would make it the leader, and to itself where it would ask for votes.
var errStalledNode = errors.New("every disk of this node's log hangs: it does not lead")

// transport is raft's own, with an eye on what goes through it:
//
//   - acknowledgements of followers, for the lease, which raft hears of once it may (ahead.go);
//   - the leader of a newer term, which a node whose disks hang hears of and
//     raft cannot take note of, since it would have to write the term first;
//   - requests that would elect this node while its disks hang;
//   - the ID that a call is for, which its connection has to name;
//   - heartbeats, which pass raft's main loop (heartbeat.go);
//   - appends, which have connections of their own (appends.go).
//
// Goroutines: admit, and one per request that may change raft's term. They
// end with Close.
type transport struct {
	*raft.NetworkTransport
	surroundings
	began   time.Time
	acks    memory // of the other servers
	appends *appendConns

	requests chan raft.RPC // admit, hand, deliver → raft; unbuffered; never closed
	ctx      context.Context
	cancel   context.CancelFunc // called by Close
	wg       sync.WaitGroup
	// calm is held by heartbeats that pass raft's main loop, and whole by a
	// request that may change raft's term, until it is answered.
	calm *semaphore.Weighted

	mu struct {
		sync.Mutex
		heard    heardLeader
		appended time.Time // when that leader last sent a commit index; heartbeats have none
	}
}

// surroundings are what a transport asks and tells its partition. Nothing of it
// waits for anything, but for ahead and dial.
type surroundings struct {
	lease     *lease
	leaseTime time.Duration
	// following is raft's term and the leader that it follows, "" for none.
	following func() (term uint64, leader raft.ServerID)
	stalled   func() bool     // every disk of the log hangs
	onHeard   func()          // heard changed
	promise   *promise        // nil: it has promised nothing
	last      func() position // where raft's log ends
	ahead     *ahead          // the leader's log, which raft is ahead of; nil: it is not
	// servers returns raft's latest configuration; nil leaves candidates to raft's own check.
	servers func() []raft.Server
	// replicates reports whether raft still sends its log of a term to a server; may be nil.
	replicates func(id raft.ServerID, term uint64) bool
	// dial connects to another server; nil: appends go by raft's protocol.
	dial func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error)
}

// heardLeader is the leader of the newest term that anybody claimed to lead.
type heardLeader struct {
	term     uint64
	id, addr string
	commit   uint64 // the highest commit index that it sent
}

func newTransport(t *raft.NetworkTransport, s surroundings) *transport {
	tr := &transport{
		NetworkTransport: t, surroundings: s, began: time.Now(), appends: newAppendConns(),
		requests: make(chan raft.RPC), calm: semaphore.NewWeighted(everybody),
	}
	tr.ctx, tr.cancel = context.WithCancel(context.Background())
	tr.wg.Go(tr.admit)
	return tr
}

// admit hands requests on to raft. It goes on while raft's main loop, which
// takes them, waits for a disk; what waits is bounded by the peers' patience:
// each sends one request at a time, and the next when that timed out.
func (t *transport) admit() {
	var waiting []raft.RPC
	in := t.NetworkTransport.Consumer()
	for {
		var out chan<- raft.RPC // nil while nothing waits
		var head raft.RPC
		if len(waiting) > 0 {
			out, head = t.requests, waiting[0]
		}
		select {
		case rpc := <-in:
			t.hear(rpc)
			switch req := rpc.Command.(type) {
			case *raft.TimeoutNowRequest:
				t.wg.Go(func() { t.stand(rpc) })
			case *raft.RequestVoteRequest:
				t.wg.Go(func() { t.vote(rpc, req) })
			case *raft.RequestPreVoteRequest:
				// The term is not checked: a refused pre-vote would keep the candidate in that term forever.
				last := position{Term: req.LastLogTerm, Index: req.LastLogIndex}
				if t.promise != nil && t.promise.stand(last) != nil {
					rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: req.RPCHeader}, nil)
					continue
				}
				t.acceptCandidate(&req.RPCHeader, last)
				waiting = append(waiting, rpc)
			default:
				if t.newer(rpc) {
					t.wg.Go(func() { _ = t.hand(t.ctx, rpc) })
					continue
				}
				waiting = append(waiting, rpc)
			}
		case out <- head:
			if waiting = waiting[1:]; len(waiting) == 0 {
				waiting = nil
			}
		case <-t.ctx.Done():
			return
		}
	}
}

// newer tells whether a leader's request brings raft a newer term.
func (t *transport) newer(rpc raft.RPC) bool {
	term, _ := t.following()
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		return req.Term > term
	case *raft.InstallSnapshotRequest:
		return req.Term > term
	}
	return false
}

// standTime is how long raft's main loop may take to hear that it shall stand.
const standTime = 100 * time.Millisecond

// stand hands on a request to stand for election, or refuses it: it is not
// kept. One that raft heard of after its disk came back would depose
// whoever leads by then.
func (t *transport) stand(rpc raft.RPC) {
	ctx, cancel := context.WithTimeout(t.ctx, standTime)
	defer cancel()
	if t.stalled() || t.hand(ctx, rpc) != nil {
		rpc.Respond(&raft.TimeoutNowResponse{}, errStalledNode)
	}
}

// hear notes who leads.
func (t *transport) hear(rpc raft.RPC) {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	t.mu.Lock()
	news := req.Term > t.mu.heard.term
	if news {
		t.mu.appended = time.Time{}
		t.mu.heard = heardLeader{term: req.Term, id: string(req.ID), addr: string(t.DecodePeer(req.Addr))}
	}
	if req.Term == t.mu.heard.term && req.LeaderCommitIndex > 0 {
		t.mu.appended = time.Now()
		t.mu.heard.commit = max(t.mu.heard.commit, req.LeaderCommitIndex)
	}
	t.mu.Unlock()
	if news {
		t.onHeard()
	}
}

// heard is the leader of the newest term that this node heard of.
func (t *transport) heard() heardLeader {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.heard
}

// lastCommit returns the commit index that the leader sent last.
func (t *transport) lastCommit() readiness.Commit {
	t.mu.Lock()
	defer t.mu.Unlock()
	return readiness.Commit{Index: t.mu.heard.commit, Received: t.mu.appended}
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// AppendEntries implements raft.Transport. Pipelining is off, so every
// request that raft sends to a follower, heartbeats included, comes this way.
func (t *transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := time.Now()
	err := sendInParts(args, resp, func(part *raft.AppendEntriesRequest) error { return t.send(id, addr, part, resp) })
	if err != nil {
		t.awaitFollower(id, args)
	} else if resp.Success {
		t.acks.acked(id, args)
		last := args.PrevLogEntry + uint64(len(args.Entries))
		t.lease.acked(id, args.Term, sent, last)
		if len(args.Entries) == 0 {
			t.lease.answered(id, time.Since(sent))
		}
		if len(args.Entries) > 0 && t.ahead != nil {
			return t.ahead.answered(id, args.Term, last)
		}
	}
	return err
}

// AppendEntriesPipeline implements raft.Transport. A pipeline's answers would reach
// raft without being held (ahead.go).
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	return t.NetworkTransport.RequestVote(id, target(id, addr), args, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	if err := t.settle(); err != nil {
		return err
	}
	return t.NetworkTransport.RequestPreVote(id, target(id, addr), args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, target(id, addr), args, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, target(id, addr), args, resp)
}

// mayStand returns nil where this server may ask for votes.
func (t *transport) mayStand() error {
	if t.stalled() {
		return errStalledNode
	}
	if t.promise == nil {
		return nil
	}
	return t.promise.stand(t.last())
}

// mayVote returns nil where this server may vote for a candidate.
func (t *transport) mayVote(term uint64, last position) error {
	if t.promise == nil {
		return nil
	}
	has, _ := t.following()
	return t.promise.vote(term, last, has)
}

// acceptCandidate lets raft consider a candidate whose log is more complete than this server's. Raft rejects a
// candidate that is not a voter in the local configuration, but that candidate may have become one in entries that
// this server lacks, and then a live majority would elect no leader. Raft uses the ID for this check only: it records
// the vote by address.
func (t *transport) acceptCandidate(h *raft.RPCHeader, last position) {
	if t.servers == nil || !t.last().Before(last) {
		return
	}
	for _, s := range t.servers() {
		if s.Suffrage == raft.Voter {
			h.ID = []byte(s.ID)
			return
		}
	}
}

// Close implements raft.WithClose. It closes every connection and waits for
// nobody but admit.
func (t *transport) Close() error {
	err := t.NetworkTransport.Close()
	t.cancel()
	t.appends.all.Close()
	if t.ahead != nil {
		t.ahead.held.end()
	}
	t.wg.Wait()
	return err
}
