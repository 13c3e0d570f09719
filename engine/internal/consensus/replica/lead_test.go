// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"io"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/session"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const ledLease = time.Second

// testLeader is a replica that leads, with an in-memory raft. The test plays the other voter, b, which accepts every request that
// the test does not hold back.
type testLeader struct {
	*Replica
	sessions *session.Manager
	peer     *raft.NetworkTransport
	gate     chan struct{} // depth 1; the state machine blocks while it is full

	mu   sync.Mutex
	hold func(command any) bool
	held []raft.RPC
}

// Apply implements raft.FSM.
func (l *testLeader) Apply(e *raft.Log) any {
	l.gate <- struct{}{}
	defer func() { <-l.gate }()
	return (&fsm{l.Replica}).Apply(e)
}

func (l *testLeader) Snapshot() (raft.FSMSnapshot, error) { return (&fsm{l.Replica}).Snapshot() }
func (l *testLeader) Restore(in io.ReadCloser) error      { return (&fsm{l.Replica}).Restore(in) }

// newTestLeader starts raft. Call elect to make it the leader. Both must run in a synctest bubble.
func newTestLeader(t *testing.T) *testLeader {
	t.Helper()
	return newTestLeaderAt(t, kv.LatestLevel())
}

// newTestLeaderAt is newTestLeader with a log that sets the format level.
func newTestLeaderAt(t *testing.T, level uint64) *testLeader {
	t.Helper()
	a, b := raftnettest.NewPipes("a"), raftnettest.NewPipes("b")
	a.To, b.To = b, a
	log := hclog.NewNullLogger()
	l := &testLeader{gate: make(chan struct{}, 1), hold: func(any) bool { return false }}
	l.peer = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: b, MaxPool: 3, Timeout: time.Minute, Logger: log})
	timing := contract.Timing{HeartbeatTimeout: 2 * ledLease, ElectionTimeout: 2 * ledLease, LeaderLeaseTimeout: ledLease,
		CommitTimeout: ledLease / 10, SnapshotInterval: time.Hour, SnapshotThreshold: 1 << 20, TrailingLogs: 1 << 20, EntriesInFlight: 1}
	logs, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	r := New(Options{
		Node: "a", Address: "a", Log: &stores.Log{Partition: "default"}, Timing: timing, RetryWindow: 100 * time.Millisecond,
		OnWrite: func(time.Duration) {}, OnFail: func(err error) { t.Error(err) }, Logger: log,
	}, nil)
	l.Replica, r.id = r, "a"
	l.sessions = session.New(r, log)
	r.Use(l.sessions.Hooks())
	r.floor.Set(lineage.Position{}, 0)
	r.trans = raftnet.New(raftnet.Options{Self: peernet.Peer{ID: "a", Addr: "a"}, Raft: &r.running, Stream: a, VoteFloor: &r.floor, LeaseTime: ledLease,
		Stalled: func() bool { return false }, OnLeader: r.leaderInfo.wakeWatcher, Spawn: r.Spawn, Await: r.Wait, Logger: log})
	rc := raftConfig(&timing, "a", log)
	servers := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}
	if err := raft.BootstrapCluster(rc, logs, logs, snaps, r.trans, servers); err != nil {
		t.Fatal(err)
	}
	err := logs.StoreLog(&raft.Log{Index: 2, Term: 1, Data: kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: level})}) // from an earlier leader
	if err != nil {
		t.Fatal(err)
	}
	if r.raft, err = raft.NewRaft(rc, l, logs, logs, snaps, r.trans); err != nil {
		t.Fatal(err)
	}
	r.running.Store(r.raft)
	go l.agree()
	return l
}

// agree acts as server b.
func (l *testLeader) agree() {
	for {
		select {
		case rpc := <-l.peer.Consumer():
			l.mu.Lock()
			held := l.hold(rpc.Command)
			if held {
				l.held = append(l.held, rpc)
			}
			l.mu.Unlock()
			if !held {
				agreeTo(rpc)
			}
		case <-l.stopped:
			return
		}
	}
}

func agreeTo(rpc raft.RPC) {
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		rpc.Respond(&raft.AppendEntriesResponse{Term: req.Term, Success: true, LastLog: req.PrevLogEntry + uint64(len(req.Entries))}, nil)
	case *raft.RequestVoteRequest:
		rpc.Respond(&raft.RequestVoteResponse{Term: req.Term, Granted: true}, nil)
	case *raft.RequestPreVoteRequest:
		rpc.Respond(&raft.RequestPreVoteResponse{Term: req.Term, Granted: true}, nil)
	case *raft.TimeoutNowRequest:
		rpc.Respond(&raft.TimeoutNowResponse{}, nil)
	}
}

// holdBack makes b withhold its responses to the matching requests from now on.
func (l *testLeader) holdBack(match func(command any) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hold = match
}

// release responds to the held requests, and returns their number.
func (l *testLeader) release() int { return l.releaseFirst(math.MaxInt) }

// releaseFirst is like release, but responds only to the oldest requests, up to the given number.
func (l *testLeader) releaseFirst(most int) int {
	l.mu.Lock()
	most = min(most, len(l.held))
	held := l.held[:most:most]
	l.held = l.held[most:]
	l.mu.Unlock()
	for _, rpc := range held {
		agreeTo(rpc)
	}
	return len(held)
}

// elect waits until raft leads, and refreshes the LeaderInfo.
func (l *testLeader) elect() {
	for !l.leads() {
		time.Sleep(ledLease / 10)
	}
	synctest.Wait()
	l.refreshLeader()
	synctest.Wait()
}

func (l *testLeader) stop(t *testing.T) {
	t.Helper()
	l.holdBack(func(any) bool { return false })
	l.release()
	close(l.stopped)
	l.cancel()
	f := l.raft.Shutdown()
	_ = l.trans.Close()
	_ = l.peer.Close()
	l.trans.CloseStreams()
	l.peer.CloseStreams()
	if err := f.Error(); err != nil {
		t.Error(err)
	}
	close(l.raftStopped)
	l.tasks.wg.Wait()
}

// read starts a read, and returns a channel that reports whether it succeeded.
func (l *testLeader) read(consistency contract.Consistency) <-chan bool {
	out := make(chan bool, 1)
	go func() {
		_, _, err := l.Read(context.Background(), kv.Query{Kind: kv.QueryGet, Key: "k"}, consistency)
		out <- err == nil
	}()
	return out
}

// answered reports whether a read has succeeded by now.
func answered(read <-chan bool) bool {
	synctest.Wait()
	select {
	case ok := <-read:
		return ok
	default:
		return false
	}
}

func isAppend(command any) bool     { _, ok := command.(*raft.AppendEntriesRequest); return ok }
func isTimeoutNow(command any) bool { _, ok := command.(*raft.TimeoutNowRequest); return ok }

// bubble runs a test with a new replica in a synctest bubble.
func bubble(t *testing.T, test func(t *testing.T, l *testLeader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := newTestLeader(t)
		defer l.stop(t)
		test(t, l)
	})
}

// A new leader serves no read until it has applied the entries that earlier leaders committed.
func TestReadsWaitForEarlierTerms(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.gate <- struct{}{}
		l.elect()
		if answered(l.read(contract.Default)) || answered(l.read(contract.Consistent)) {
			t.Error("a read was served before the state machine had caught up")
		}
		<-l.gate
		synctest.Wait()
		if !answered(l.read(contract.Default)) || !answered(l.read(contract.Consistent)) {
			t.Error("the read was not served")
		}
	})
}

// A follower may switch to another leader right after it responds. A consistent read therefore counts only responses to
// requests that were sent after the read started, unlike raft's own check.
func TestConsistentReadIgnoresEarlierHeartbeats(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		l.holdBack(isAppend)
		synctest.Sleep(ledLease / 2) // a heartbeat is in flight
		before := len(l.held)
		read := l.read(contract.Consistent)
		if answered(read) {
			t.Error("the read was served without a confirmation")
		}
		if l.releaseFirst(before) == 0 {
			t.Fatal("no heartbeat was in flight")
		}
		if answered(read) {
			t.Fatal("the response to an earlier heartbeat was counted")
		}
		l.release()
		l.holdBack(func(any) bool { return false })
		if !<-read {
			t.Error("the read was not served after the confirmation")
		}
	})
}

// A server that has voted for the next leader serves no consistent read, even if its followers do not know of the new
// term yet.
func TestNoReadAfterVote(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		if !answered(l.read(contract.Consistent)) {
			t.Fatal("the read was not served")
		}
		req := &raft.RequestVoteRequest{RPCHeader: raftnettest.Header("b"), Term: l.raft.CurrentTerm() + 1, LastLogIndex: 100, LastLogTerm: l.raft.CurrentTerm(), LeadershipTransfer: true}
		var resp raft.RequestVoteResponse
		if err := l.peer.RequestVote("a", "a", req, &resp); err != nil || !resp.Granted {
			t.Fatalf("a does not vote: %+v, %v", resp, err)
		}
		if answered(l.read(contract.Consistent)) {
			t.Error("a read was served by a server that had voted for another")
		}
	})
}

// The target of a leadership transfer may be elected during this leader's lease, so a majority confirms default reads
// from then on.
func TestDefaultReadsAreConfirmed(t *testing.T) {
	to := raft.Server{ID: "b", Address: "b"}
	for name, give := range map[string]func(*testLeader){
		"every disk hangs":    func(l *testLeader) { l.forceTransfer(l.raft.CurrentTerm(), to) },
		"nothing commits":     func(l *testLeader) { l.giveUp(l.raft.CurrentTerm(), to) },
		"an orderly transfer": func(l *testLeader) { _ = l.handOver(context.Background(), l.raft.CurrentTerm(), to, Transfer{}) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, l *testLeader) {
				l.elect()
				if !answered(l.read(contract.Default)) {
					t.Fatal("the default read was not served")
				}
				l.holdBack(func(c any) bool { return isAppend(c) || isTimeoutNow(c) })
				l.Spawn(func() { give(l) })
				synctest.Wait()
				if !slices.ContainsFunc(l.held, func(rpc raft.RPC) bool { return isTimeoutNow(rpc.Command) }) {
					t.Fatal("b did not receive TimeoutNow")
				}
				if answered(l.read(contract.Default)) {
					t.Error("a default read was served under the lease")
				}
			})
		})
	}
}

// A stopping node transfers leadership, and serves no reads from then on.
func TestReadsEndWithHandOver(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		l.holdBack(isTimeoutNow)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l.Spawn(func() { l.Resign(ctx) })
		q := <-l.transfers // the test plays the watchdog
		l.Spawn(func() { q.done <- l.handOver(q.ctx, q.term, raft.Server{ID: "b", Address: "b"}, q.Transfer) })
		synctest.Wait()
		if len(l.held) == 0 {
			t.Fatal("b did not receive TimeoutNow")
		}
		l.refreshLeader() // must not re-enable reads
		for _, c := range []contract.Consistency{contract.Default, contract.Consistent} {
			if answered(l.read(c)) {
				t.Errorf("a read with consistency %v was served", c)
			}
		}
	})
}

// A leader whose main loop hangs learns of its successor through the transport, although raft does not. It must then
// count as a follower, so that it starts no leadership transfer.
func TestDeposedWhileHung(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		l.trans.Observe(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("b"), Term: l.raft.CurrentTerm() + 1}})
		if l.leads() || l.raft.State() != raft.Leader {
			t.Errorf("the partition leads: %v; raft is the %v", l.leads(), l.raft.State())
		}
	})
}

// A forced transfer ends the term even if the successor never starts its election. Requests then wait for another leader.
func TestForcedTransferIsFinal(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		l.holdBack(func(c any) bool { return isAppend(c) || isTimeoutNow(c) }) // raft cannot learn of the end
		time.Sleep(ledLease / 2)
		l.Spawn(func() { l.forceTransfer(l.raft.CurrentTerm(), raft.Server{ID: "b", Address: "b"}) })
		synctest.Sleep(transferTimeout)
		l.refreshLeader()
		if info := l.LeaderInfo(); l.leads() || info.Self || info.Addr != "" || l.raft.State() != raft.Leader {
			t.Errorf("the partition leads: %v; the leader is %q; raft is the %v", l.leads(), info.Addr, l.raft.State())
		}
	})
}

// A server that may have voted in a term still grants a pre-vote for it, so that the candidate can move past that term.
func TestPreVoteInRememberedTerm(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.floor.Set(lineage.Position{}, 7)
		var resp raft.RequestPreVoteResponse
		req := &raft.RequestPreVoteRequest{RPCHeader: raftnettest.Header("b"), Term: 7, LastLogIndex: 100, LastLogTerm: 6}
		if err := l.peer.RequestPreVote("a", "a", req, &resp); err != nil || !resp.Granted {
			t.Errorf("%+v, %v", resp, err)
		}
	})
}
