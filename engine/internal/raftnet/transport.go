// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/readiness"
)

// errStalledNode is what a node whose disks all hang says to a request that
// would make it the leader, and to itself where it would ask for votes.
var errStalledNode = errors.New("every disk of this node's log hangs: it does not lead")

// Transport is raft's own, with an eye on what goes through it:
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
type Transport struct {
	*raft.NetworkTransport
	dependencies
	started  time.Time
	acks     ackHistory // of the other servers
	appends  *appendConns
	votersOf atomic.Pointer[raft.Server] // the first server of the configuration that the lease knows

	requests chan raft.RPC // admit, hand, deliver → raft; unbuffered; never closed
	ctx      context.Context
	cancel   context.CancelFunc // called by Close
	wg       sync.WaitGroup
	// barrier is held by heartbeats that pass raft's main loop, and whole by a
	// request that may change raft's term, until it is answered.
	barrier *semaphore.Weighted

	mu struct {
		sync.Mutex
		heard    Claim
		appended time.Time // when that leader last sent a commit index; heartbeats have none
	}
}

// dependencies are what a transport asks and tells its partition. Nothing of it
// waits for anything, but for ahead and dial.
type dependencies struct {
	address   string // of this server
	raft      *Handle
	spawn     func(func()) bool
	await     func(raft.Future) error
	lease     *lease
	leaseTime time.Duration
	// following is raft's term and the leader that it follows, "" for none.
	following func() (term uint64, leader raft.ServerID)
	stalled   func() bool     // every disk of the log hangs
	onLeader  func()          // heard changed
	floor     *VoteFloor      // nil: it has promised nothing
	last      func() position // where raft's log ends
	ahead     *AheadLog       // the leader's log, which raft is ahead of; nil: it is not
	// servers returns raft's latest configuration; nil leaves candidates to raft's own check.
	servers func() []raft.Server
	// replicates reports whether raft still sends its log of a term to a server; may be nil.
	replicates func(id raft.ServerID, term uint64) bool
	// dial connects to another server; nil: appends go by raft's protocol.
	dial func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error)
}

// Claim is the leader of the newest term that anybody claimed to lead.
type Claim struct {
	Term     uint64
	ID, Addr string
	Commit   uint64 // the highest commit index that it sent
}

// Options configure a Transport.
type Options struct {
	Self   peernet.Peer
	Raft   *Handle
	Stream raft.StreamLayer
	// Dial opens connections for appends. If it is nil, appends use raft's protocol.
	Dial func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error)
	// Log is the log that raft writes to, if it acknowledges entries before they are durable.
	Log       *AheadLog
	VoteFloor *VoteFloor // may be nil
	LeaseTime time.Duration
	// Stalled reports whether every disk of the log hangs. OnLeader is called when a server claims a newer term.
	// Neither may block.
	Stalled  func() bool
	OnLeader func()
	// Spawn starts a goroutine, unless the caller is shutting down. Await waits for a future or for the shutdown.
	Spawn  func(func()) bool
	Await  func(raft.Future) error
	Logger hclog.Logger
}

const (
	raftPool    = 3 // idle connections to a peer
	raftTimeout = 10 * time.Second
)

// New returns a running transport. The caller must close it.
func New(o Options) *Transport {
	return newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: o.Stream, MaxPool: raftPool, Timeout: raftTimeout, Logger: o.Logger,
		// With 2, a follower's store error blocks its replication permanently.
		MaxRPCsInFlight: 1,
	}), dependencies{
		lease: newLease(raft.ServerID(o.Self.ID)), leaseTime: o.LeaseTime, stalled: o.Stalled, onLeader: o.OnLeader, floor: o.VoteFloor, ahead: o.Log, dial: o.Dial,
		following: o.Raft.Following, last: o.Raft.LastPosition, servers: o.Raft.Servers, replicates: o.Raft.replicates,
		address: o.Self.Addr, raft: o.Raft, spawn: o.Spawn, await: o.Await,
	})
}

func newTransport(t *raft.NetworkTransport, s dependencies) *Transport {
	tr := &Transport{
		NetworkTransport: t, dependencies: s, started: time.Now(), appends: newAppendConns(),
		requests: make(chan raft.RPC), barrier: semaphore.NewWeighted(exclusive),
	}
	tr.ctx, tr.cancel = context.WithCancel(context.Background())
	tr.wg.Go(tr.admit)
	return tr
}

// admit hands requests on to raft. It goes on while raft's main loop, which
// takes them, waits for a disk; what waits is bounded by the peers' patience:
// each sends one request at a time, and the next when that timed out.
func (t *Transport) admit() {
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
			t.Observe(rpc)
			switch req := rpc.Command.(type) {
			case *raft.TimeoutNowRequest:
				t.wg.Go(func() { t.timeoutNow(rpc) })
			case *raft.RequestVoteRequest:
				t.wg.Go(func() { t.vote(rpc, req) })
			case *raft.RequestPreVoteRequest:
				// The term is not checked: a refused pre-vote would keep the candidate in that term forever.
				last := position{Term: req.LastLogTerm, Index: req.LastLogIndex}
				if t.floor != nil && t.floor.AllowsCandidate(last) != nil {
					rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: req.RPCHeader}, nil)
					continue
				}
				t.acceptCandidate(&req.RPCHeader, last)
				waiting = append(waiting, rpc)
			default:
				if t.newer(rpc) {
					t.wg.Go(func() { _ = t.deliverExclusively(t.ctx, rpc) })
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
func (t *Transport) newer(rpc raft.RPC) bool {
	term, _ := t.following()
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		return req.Term > term
	case *raft.InstallSnapshotRequest:
		return req.Term > term
	}
	return false
}

// timeoutNowWait is how long raft's main loop may take to hear that it shall stand.
const timeoutNowWait = 100 * time.Millisecond

// timeoutNow hands on a request to stand for election, or refuses it: it is not
// kept. One that raft heard of after its disk came back would depose
// whoever leads by then.
func (t *Transport) timeoutNow(rpc raft.RPC) {
	ctx, cancel := context.WithTimeout(t.ctx, timeoutNowWait)
	defer cancel()
	if t.stalled() || t.deliverExclusively(ctx, rpc) != nil {
		rpc.Respond(&raft.TimeoutNowResponse{}, errStalledNode)
	}
}

// Observe notes who leads.
func (t *Transport) Observe(rpc raft.RPC) {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	t.mu.Lock()
	news := req.Term > t.mu.heard.Term
	if news {
		t.mu.appended = time.Time{}
		t.mu.heard = Claim{Term: req.Term, ID: string(req.ID), Addr: string(t.DecodePeer(req.Addr))}
	}
	if req.Term == t.mu.heard.Term && req.LeaderCommitIndex > 0 {
		t.mu.appended = time.Now()
		t.mu.heard.Commit = max(t.mu.heard.Commit, req.LeaderCommitIndex)
	}
	t.mu.Unlock()
	if news {
		t.onLeader()
	}
}

// Leader is the leader of the newest term that this node heard of.
func (t *Transport) Leader() Claim {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.heard
}

// LastCommit returns the commit index that the leader sent last.
func (t *Transport) LastCommit() readiness.Commit {
	t.mu.Lock()
	defer t.mu.Unlock()
	return readiness.Commit{Index: t.mu.heard.Commit, Received: t.mu.appended}
}

// Ack returns a follower's latest acknowledgement in the latest term that this server led.
func (t *Transport) Ack(id raft.ServerID) Ack { return t.lease.ackOf(id) }

// Acknowledged returns the latest entry that a server has acknowledged to this process, in any term.
func (t *Transport) Acknowledged(id raft.ServerID) lineage.Position { return t.acks.of(id) }

// header is the header of the requests that this server sends without raft.
func (t *Transport) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.lease.self), Addr: t.EncodePeer(t.lease.self, raft.ServerAddress(t.address))}
}

// ForceElection makes a follower start an election as in a leadership transfer, even while raft's main loop hangs.
func (t *Transport) ForceElection(to raft.Server) error {
	return t.TimeoutNow(to.ID, to.Address, &raft.TimeoutNowRequest{RPCHeader: t.header()}, new(raft.TimeoutNowResponse))
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.requests }

// AppendEntries implements raft.Transport. Pipelining is off, so every
// request that raft sends to a follower, heartbeats included, comes this way.
func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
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
func (t *Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	return t.NetworkTransport.RequestVote(id, target(id, addr), args, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.mayStand(); err != nil {
		return err
	}
	if err := t.awaitHeartbeats(); err != nil {
		return err
	}
	return t.NetworkTransport.RequestPreVote(id, target(id, addr), args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, target(id, addr), args, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, target(id, addr), args, resp)
}

// mayStand returns nil where this server may ask for votes.
func (t *Transport) mayStand() error {
	if t.stalled() {
		return errStalledNode
	}
	if t.floor == nil {
		return nil
	}
	return t.floor.AllowsCandidate(t.last())
}

// mayVote returns nil where this server may vote for a candidate.
func (t *Transport) mayVote(term uint64, last position) error {
	if t.floor == nil {
		return nil
	}
	has, _ := t.following()
	return t.floor.allowsVote(term, last, has)
}

// acceptCandidate lets raft consider a candidate whose log is more complete than this server's. Raft rejects a
// candidate that is not a voter in the local configuration, but that candidate may have become one in entries that
// this server lacks, and then a live majority would elect no leader. Raft uses the ID for this check only: it records
// the vote by address.
func (t *Transport) acceptCandidate(h *raft.RPCHeader, last position) {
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
func (t *Transport) Close() error {
	err := t.NetworkTransport.Close()
	t.cancel()
	t.appends.all.Close()
	if t.ahead != nil {
		t.ahead.held.end()
	}
	t.wg.Wait()
	return err
}

// AppendLocally passes raft an append that names no leader, and reports whether raft accepted it.
func (t *Transport) AppendLocally(ctx context.Context, req *raft.AppendEntriesRequest) (bool, error) {
	req.ProtocolVersion = raft.ProtocolVersionMax
	responses := make(chan raft.RPCResponse, 1) // at most one, from hand
	if err := t.deliverExclusively(ctx, raft.RPC{Command: req, RespChan: responses}); err != nil {
		return false, err
	}
	select {
	case r := <-responses:
		resp, ok := r.Response.(*raft.AppendEntriesResponse)
		return ok && resp.Success, r.Error
	default:
		return false, contract.ErrStopping
	}
}
