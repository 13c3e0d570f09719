// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/applied"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/readiness"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

const (
	raftPool    = 3 // idle connections to a peer
	raftTimeout = 10 * time.Second
)

// errStalledNode prevents a node whose disks all hang from accepting leadership and from requesting votes.
var errStalledNode = errors.New("all disks of this node's log are stalled: it cannot lead")

// errSuperseded means that the sender of a request no longer leads.
var errSuperseded = errors.New("a newer term has started: the sender no longer leads")

// Transport wraps raft's network transport, and intercepts:
//
//   - acknowledgements from followers, which extend the lease and reach raft only when that is safe (ahead.go);
//   - the leader of a newer term, which raft cannot record while its disks hang, because it must write the term first;
//   - requests that would elect this server while its disks hang;
//   - the server ID that a request is for, which its connection must name;
//   - heartbeats, which bypass raft's main loop (heartbeat.go);
//   - appends, which have their own connections (appends.go) and are pipelined (pipeline.go).
//
// It runs admit, and one goroutine per request that may change raft's term. Close stops them.
type Transport struct {
	*raft.NetworkTransport
	dependencies
	started    time.Time
	acks       ackHistory // of the other servers
	appends    *appendConns
	pipelines  pipelineSet
	heartbeats heartbeatsInFlight
	trips      roundTrips
	stores     storeTimes
	idle       confirmations
	ballot     ballot
	campaign   campaign
	timer      electionTimer
	votersOf   atomic.Pointer[raft.Server] // identifies the configuration whose voters the lease has, by the address of its first element

	requests chan raft.RPC // admit, deliver, deliverExclusively → raft; unbuffered; never closed
	ctx      context.Context
	cancel   context.CancelFunc // called by Close
	wg       sync.WaitGroup
	// barrier is shared by heartbeats that bypass raft's main loop. A request that may change raft's term holds it
	// exclusively until raft responds.
	barrier *semaphore.Weighted

	mu struct {
		sync.Mutex
		leader   Claim
		appended time.Time // when that leader last sent a commit index
		contact  contact
		minTerm  uint64 // this server has given up all earlier terms (giveup.go)
	}
}

// dependencies connect a transport to its replica. Only await, ahead and dial may block.
type dependencies struct {
	address   string // of this server
	raft      *Handle
	spawn     func(func()) bool
	await     func(raft.Future) error
	lease     *lease
	leaseTime time.Duration
	// following returns raft's term and the leader that it follows, or "".
	following func() (term uint64, leader raft.ServerID)
	stalled   func() bool     // every disk of the log hangs
	onLeader  func()          // called when a server claims a newer term, or this one gives up its own
	floor     *VoteFloor      // nil: votes are unrestricted
	last      func() position // where raft's log ends
	ahead     *AheadLog       // nil: entries are durable before raft sends them
	// servers returns raft's latest configuration; nil leaves candidates to raft's own check.
	servers func() []raft.Server
	// replicates reports whether raft still sends its log of a term to a server; may be nil.
	replicates func(id raft.ServerID, term uint64) bool
	// state reads the log of a leader; nil limits an append to the entries that raft passes.
	state *leaderState
	// dial connects to another server; nil makes appends use raft's protocol.
	dial func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error)
	// hangUp closes the connections that raft has accepted; nil makes it wait for a snapshot without a limit.
	hangUp func()
	space  SnapshotSpace // nil: every snapshot fits
	// applied knows what this server has applied; nil stands for an empty log.
	applied *applied.Tracker
}

// Options configure a Transport.
type Options struct {
	Self   peernet.Peer
	Raft   *Handle
	Stream raft.StreamLayer
	// Dial opens connections for appends. If it is nil, appends use raft's protocol.
	Dial func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error)
	// Entry reads an entry of the log, preferably from a cache.
	Entry func(index uint64, into *raft.Log) error
	// Log is the log that raft writes to, if it acknowledges entries before they are durable.
	Log       *AheadLog
	VoteFloor *VoteFloor       // may be nil
	Space     SnapshotSpace    // may be nil
	Applied   *applied.Tracker // may be nil
	LeaseTime time.Duration
	// Stalled reports whether every disk of the log hangs. OnLeader is called when a server claims a newer term,
	// or this one gives up its own. Neither may block.
	Stalled  func() bool
	OnLeader func()
	// Spawn starts a goroutine, unless the caller is shutting down. Await waits for a future or for the shutdown.
	Spawn  func(func()) bool
	Await  func(raft.Future) error
	Logger hclog.Logger
}

// New returns a running transport. The caller must close it.
func New(o Options) *Transport {
	var hangUp func()
	if s, ok := o.Stream.(*stream); ok {
		hangUp = s.hangUp
	}
	return newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: o.Stream, MaxPool: raftPool, Timeout: raftTimeout, Logger: o.Logger,
		// Raft's own pipeline stays off: see pipeline.go.
		MaxRPCsInFlight: 1,
	}), dependencies{
		lease: newLease(raft.ServerID(o.Self.ID)), leaseTime: o.LeaseTime, stalled: o.Stalled, onLeader: o.OnLeader, floor: o.VoteFloor, ahead: o.Log, dial: o.Dial,
		following: o.Raft.Following, last: o.Raft.LastPosition, servers: o.Raft.Recorded, replicates: o.Raft.replicates,
		state:   &leaderState{entry: o.Entry, last: o.Raft.lastIndex, commit: o.Raft.commitIndex},
		address: o.Self.Addr, raft: o.Raft, spawn: o.Spawn, await: o.Await, hangUp: hangUp, space: o.Space, applied: o.Applied,
	})
}

func newTransport(t *raft.NetworkTransport, s dependencies) *Transport {
	if s.applied == nil {
		s.applied = applied.NewTracker(new(Handle))
	}
	tr := &Transport{
		NetworkTransport: t, dependencies: s, started: time.Now(), appends: newAppendConns(),
		requests: make(chan raft.RPC), barrier: semaphore.NewWeighted(exclusive),
	}
	tr.ctx, tr.cancel = context.WithCancel(context.Background())
	tr.wg.Go(tr.admit)
	return tr
}

// admit passes requests to raft. It keeps running while raft's main loop waits for a disk. The peers' timeouts limit the
// queue: each sends one request at a time, and the next only when that has timed out.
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
			if t.refusesLeader(rpc) {
				continue
			}
			if rpc.Reader != nil && t.hangUp != nil {
				rpc.Reader = snapshotReader{rpc.Reader, t.hangUp}
			}
			if t.isOutdatedSnapshot(rpc) {
				t.wg.Go(func() { t.rejectSnapshot(rpc, nil) })
				continue
			}
			if err := t.checkSpace(rpc); err != nil {
				t.wg.Go(func() { t.rejectSnapshot(rpc, err) })
				continue
			}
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
				t.wg.Go(func() { t.preVote(rpc, req) })
			default:
				limitCommit(rpc)
				rpc = t.trackInstallation(rpc)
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

// limitCommit lowers the commit index of an append to its last entry. Raft's follower commits up to the end of its own
// log, where entries of a former leader may follow the ones that the append has matched. That happens when the follower's
// disk has made it reject appends, because the leader then goes back further than the first conflict.
//
// Call it after Observe: readiness needs the leader's real commit index.
func limitCommit(rpc raft.RPC) {
	if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, endOf(req).Index)
	}
}

// newer reports whether a leader's request has a newer term than raft.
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

// timeoutNowWait is how long raft's main loop has to receive a TimeoutNow request.
const timeoutNowWait = 100 * time.Millisecond

// timeoutNow passes a request to start an election to raft, or refuses it. It is never queued: if raft received it after
// its disk recovered, it would depose whichever server leads by then.
func (t *Transport) timeoutNow(rpc raft.RPC) {
	ctx, cancel := context.WithTimeout(t.ctx, timeoutNowWait)
	defer cancel()
	if err := t.mayCampaign(); err != nil { // its campaign would depose the leader with a new term, without electing a successor
		rpc.Respond(&raft.TimeoutNowResponse{}, err)
	} else if t.deliverExclusively(ctx, rpc) != nil {
		rpc.Respond(&raft.TimeoutNowResponse{}, errStalledNode)
	}
}

// superseded reports whether a server is known not to lead the newest term. A TimeoutNow request has no term, so a former
// leader could otherwise depose its successor.
func (t *Transport) superseded(id []byte) bool {
	claim := t.Leader()
	term, _ := t.following()
	return claim.Term > 0 && (claim.Term < term || claim.ID != string(id))
}

// A Claim is the leader of the newest term that any server has claimed to lead.
type Claim struct {
	Term     uint64
	ID, Addr string
	Commit   uint64 // the highest commit index that it sent
}

// Observe records the leader and the commit index of an append or a heartbeat.
func (t *Transport) Observe(rpc raft.RPC) {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	term, _ := t.following()
	t.mu.Lock()
	changed := req.Term > t.mu.leader.Term
	if changed {
		t.mu.appended = time.Time{}
		t.mu.leader = Claim{Term: req.Term, ID: string(req.ID), Addr: string(t.DecodePeer(req.Addr))}
	}
	// Raft refuses a request of an older term, so that extends no lease and must not keep this server from voting.
	if req.Term == t.mu.leader.Term && req.Term >= term {
		t.mu.contact.record(req)
	}
	if commit := max(req.LeaderCommitIndex, statementOf(req).commit); req.Term == t.mu.leader.Term && commit > 0 {
		t.mu.appended = time.Now()
		t.mu.leader.Commit = max(t.mu.leader.Commit, commit)
	}
	t.mu.Unlock()
	if changed {
		t.onLeader()
	}
}

// Leader returns the leader of the newest term that this server has heard of.
func (t *Transport) Leader() Claim {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.leader
}

// LastCommit returns the commit index that the leader sent last.
func (t *Transport) LastCommit() readiness.Commit {
	t.mu.Lock()
	defer t.mu.Unlock()
	return readiness.Commit{Index: t.mu.leader.Commit, Received: t.mu.appended}
}

// Ack returns a follower's latest acknowledgement in the latest term that this server led.
func (t *Transport) Ack(id raft.ServerID) Ack { return t.lease.ackOf(id) }

// Acknowledged returns the latest entry that a server has acknowledged to this process, in any term.
func (t *Transport) Acknowledged(id raft.ServerID) lineage.Position { return t.acks.of(id) }

// header returns the header for requests that this server sends without raft.
func (t *Transport) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.lease.self), Addr: t.EncodePeer(t.lease.self, raft.ServerAddress(t.address))}
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.requests }

// AppendEntries implements raft.Transport, for heartbeats and for appends outside a pipeline.
func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.pauseIfClosed()
	if t.HasGivenUp(args.Term) {
		return refuseAppend(args, resp)
	}
	if isHeartbeat(args) {
		args = t.statement().addTo(args)
	}
	sent := time.Now()
	send := func(part *raft.AppendEntriesRequest) error {
		return t.send(id, addr, t.applied.StateAppend(part), resp)
	}
	if err := t.sendInParts(id, args, resp, send); err != nil {
		t.awaitFollower(id, addr, args)
		return err
	}
	if isHeartbeat(args) {
		t.idle.take(id, args, resp, sent)
	}
	if resp.Term > args.Term {
		t.GiveUp(args.Term)
		return refuseAppend(args, resp)
	}
	if !resp.Success {
		return nil
	}
	err := t.accepted(id, args, sent)
	if isHeartbeat(args) {
		t.trips.record(id, time.Since(sent), t.lease.self, t.lease.voters(), t.leaseTime)
	}
	return err
}

// accepted records that a follower accepted a request, and waits until raft may learn that. Every success passes through it.
func (t *Transport) accepted(id raft.ServerID, req *raft.AppendEntriesRequest, sent time.Time) error {
	t.acks.acked(id, req)
	t.stores.acked(id, req, sent)
	last := endOf(req).Index
	t.lease.acked(id, req.Term, sent, last)
	if len(req.Entries) == 0 || t.ahead == nil {
		return nil
	}
	return t.ahead.awaitRelease(id, req.Term, last)
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.mayCampaign(); err != nil {
		return err
	}
	if !t.awaitCandidate() {
		return errYielded
	}
	if err := t.awaitHeartbeats(); err != nil {
		return err
	}
	return t.requestPreVote(id, addr, args, resp)
}

// mayVote returns nil if this server may vote for a candidate.
func (t *Transport) mayVote(term uint64, last position) error {
	if t.floor == nil {
		return nil
	}
	current, _ := t.following()
	return t.floor.allowsVote(term, last, current)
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

// Close implements raft.WithClose. It closes every connection and waits only for the transport's own goroutines.
func (t *Transport) Close() error {
	err := t.NetworkTransport.Close()
	t.cancel()
	t.appends.all.Close()
	if t.ahead != nil {
		t.ahead.gate.close()
	}
	t.wg.Wait()
	return err
}

// AppendLocally passes raft an append that names no leader, and reports whether raft accepted it.
func (t *Transport) AppendLocally(ctx context.Context, req *raft.AppendEntriesRequest) (bool, error) {
	req.ProtocolVersion = raft.ProtocolVersionMax
	responses := make(chan raft.RPCResponse, 1) // at most one, from deliverExclusively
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
