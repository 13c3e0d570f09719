// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func TestConfirmationCovers(t *testing.T) {
	const lease = 500 * time.Millisecond
	now := time.Now()
	recent := confirmation{term: 2, commit: 7, sent: now.Add(-lease / 3)}
	for name, tc := range map[string]struct {
		confirmation confirmation
		req          raft.AppendEntriesRequest
		want         bool
	}{
		"a repetition":       {recent, raft.AppendEntriesRequest{Term: 2, LeaderCommitIndex: 7}, true},
		"a new commit":       {recent, raft.AppendEntriesRequest{Term: 2, LeaderCommitIndex: 8}, false},
		"a new term":         {recent, raft.AppendEntriesRequest{Term: 3, LeaderCommitIndex: 7}, false},
		"an entry":           {recent, raft.AppendEntriesRequest{Term: 2, LeaderCommitIndex: 7, Entries: []*raft.Log{{}}}, false},
		"no confirmation":    {confirmation{}, raft.AppendEntriesRequest{}, false},
		"a missed heartbeat": {confirmation{term: 2, commit: 7, sent: now.Add(-lease / 2)}, raft.AppendEntriesRequest{Term: 2, LeaderCommitIndex: 7}, false},
	} {
		if got := tc.confirmation.covers(&tc.req, now, lease); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

// A pair is a leader and a non-voting follower, with real rafts.
type pair struct {
	t        *testing.T
	pipes    *redirectedPipes // of the leader
	leader   *Transport
	follower atomic.Pointer[Transport]
	appends  atomic.Int32 // that the leader has written

	timeout time.Duration // raft's heartbeat timeout

	store *raft.InmemStore // of the follower
	stop  func()           // stops the follower
}

// redirectedPipes dial the current process of the follower.
type redirectedPipes struct {
	*raftnettest.Pipes
	to atomic.Pointer[raftnettest.Pipes]
}

// Dial implements raft.StreamLayer.
func (p *redirectedPipes) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return p.to.Load().Dial(address, timeout)
}

// countedConn counts the writes of a leader, of which each append needs one.
type countedConn struct {
	net.Conn
	writes *atomic.Int32
}

// Write implements net.Conn.
func (c countedConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

func newPair(t *testing.T, timeout time.Duration) *pair {
	t.Helper()
	p := &pair{t: t, pipes: &redirectedPipes{Pipes: raftnettest.NewPipes("a")}, store: raft.NewInmemStore(), timeout: timeout}
	p.startFollower()
	p.leader, _ = p.start("a", p.pipes, raft.NewInmemStore())
	servers := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b", Suffrage: raft.Nonvoter}}
	if err := p.leader.raft.Load().BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * timeout)
	return p
}

func (p *pair) startFollower() {
	pipes := raftnettest.NewPipes("b")
	p.pipes.to.Store(pipes)
	follower, stop := p.start("b", pipes, p.store)
	p.follower.Store(follower)
	p.stop = stop
}

func (p *pair) start(id string, stream raft.StreamLayer, store *raft.InmemStore) (*Transport, func()) {
	log, handle := hclog.NewNullLogger(), new(Handle)
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = raft.ServerID(id), log
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = p.timeout, p.timeout, p.timeout/2
	tr := New(Options{
		Self: peernet.Peer{ID: id, Addr: id}, Raft: handle, Stream: stream, Dial: p.dial, Entry: store.GetLog,
		LeaseTime: c.LeaderLeaseTimeout, Stalled: func() bool { return false }, OnLeader: func() {}, Logger: log,
	})
	r, err := raft.NewRaft(c, new(raft.MockFSM), store, store, raft.NewInmemSnapshotStore(), tr)
	if err != nil {
		p.t.Fatal(err)
	}
	handle.Store(r)
	stop := func() {
		stopped := r.Shutdown()
		_ = tr.Close() // always nil
		tr.CloseStreams()
		_ = stopped.Error() // always nil
	}
	p.t.Cleanup(stop)
	return tr, stop
}

func (p *pair) dial(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _ = p.follower.Load().ServeAppends(far) }()
	return countedConn{near, &p.appends}, nil
}

// expectIdle checks that the follower has committed everything and knows that it is current, without frequent appends.
func (p *pair) expectIdle(when string) {
	p.t.Helper()
	time.Sleep(2 * time.Second)
	p.appends.Store(0)
	time.Sleep(time.Minute)
	if n := p.appends.Load(); n < 10 || n > int32(time.Minute/maxUnused) {
		p.t.Errorf("%s: the leader sent %d appends in an idle minute, want only those that test the connection", when, n)
	}
	follower, want := p.follower.Load(), p.leader.raft.commitIndex()
	if got := follower.raft.commitIndex(); got != want || want == 0 {
		p.t.Errorf("%s: the follower has committed %d, and the leader %d", when, got, want)
	}
	if last := follower.LastCommit(); last.Index != want || time.Since(last.Received) > p.leader.leaseTime/2 {
		p.t.Errorf("%s: the follower heard of the commit index %d, %v ago", when, last.Index, time.Since(last.Received))
	}
}

func TestIdleLeaderSendsOnlyHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, time.Second)
		p.expectIdle("after the election")

		if err := p.leader.raft.Load().Barrier(0).Error(); err != nil {
			t.Fatal(err)
		}
		p.expectIdle("after an entry that is no command")

		p.stop()
		p.leader.CloseStreams() // the next heartbeat reaches the new process, so none fails
		p.startFollower()
		p.expectIdle("after a restart of the follower")
	})
}

// Only a confirmation lets the leader omit appends.
func TestFollowerThatDoesNotConfirmKeepsItsAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, time.Second)
		p.follower.Load().NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
			rpc.Respond(&raft.AppendEntriesResponse{Term: rpc.Command.(*raft.AppendEntriesRequest).Term, Success: true}, nil)
		})
		p.appends.Store(0)
		time.Sleep(10 * time.Second)
		if n := p.appends.Load(); n < 90 {
			t.Errorf("the leader sent %d appends in 10 s, want one every 100 ms or more", n)
		}
	})
}

func TestFollowerConfirmsOnlyWhatItHasCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others, _ := newElector(t, time.Hour)
		entries := twoEntries()
		entries.LeaderCommitIndex = 2
		if err := others.AppendEntries("b", "b", entries, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		for commit, want := range []bool{0: false, 1: true, 2: true, 3: false} {
			heartbeat := &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("a"), Term: 2}
			var resp raft.AppendEntriesResponse
			err := others.AppendEntries("b", "b", statement{commit: uint64(commit)}.addTo(heartbeat), &resp)
			if err != nil || !resp.Success || resp.NoRetryBackoff != want {
				t.Errorf("a heartbeat with the commit index %d: %+v, %v; want the confirmation %t", commit, resp, err, want)
			}
		}
		if stated, applied := b.LastCommit().Index, b.raft.Applied(); stated != 3 || applied != 2 {
			t.Errorf("b has heard of entry %d and applied entry %d, want 3 and 2", stated, applied)
		}
	})
}

// The choice of a successor and the read lease need recent acknowledgements, however rare heartbeats are.
func TestAcknowledgementsStayRecentWithLongTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, 10*time.Second)
		for range 1000 {
			time.Sleep(17 * time.Millisecond)
			if age := time.Since(p.leader.Ack("b").Sent); age >= maxReadLease {
				t.Fatalf("the latest acknowledgement is %v old", age)
			}
		}
	})
}

func TestOnlyCompleteWorkingPipelineOmits(t *testing.T) {
	withPipeline(t, func(t *testing.T, p *piped) {
		p.leaseTime = maxReadLease
		p.write(appendOf(0, 1, 1))
		heartbeat := statement{commit: 1}.addTo(appendOf(0, 0, 0))
		p.idle.take("b", heartbeat, &raft.AppendEntriesResponse{Success: true, NoRetryBackoff: true}, time.Now())
		empty := appendOf(1, 0, 0)
		empty.LeaderCommitIndex = 1
		pipe := p.pipe.(*pipeline)
		if pipe.mayOmit(empty) {
			t.Error("a leadership transfer would spin until the follower has acknowledged its entry")
		}
		p.accept(0, 1)
		if p.response() == nil {
			t.Fatal("raft has received no acknowledgement")
		}
		synctest.Wait()
		if !pipe.mayOmit(empty) {
			t.Error("a working pipeline repeats a confirmed commit index")
		}
		p.write(appendOf(1, 1, 1))
		rpc, _ := p.next()
		rpc.Respond(nil, raft.ErrUnsupportedProtocol)
		synctest.Wait()
		if pipe.mayOmit(empty) {
			t.Error("raft would not learn that the pipeline has failed")
		}
	})
}
