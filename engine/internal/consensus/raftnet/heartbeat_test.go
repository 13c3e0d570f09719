// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
)

// voter is the transport of server b, with the test acting as its raft. Every request that it sends loops back to it,
// as if from the server named in the header.
type voter struct {
	*Transport
	term    atomic.Uint64
	leader  atomic.Value // raft.ServerID
	stalls  atomic.Bool
	passing chan raft.RPC // heartbeats that bypass raft's main loop; unbuffered
}

const testLease = time.Second

func newVoter() *voter {
	a := &voter{passing: make(chan raft.RPC)}
	a.term.Store(5)
	a.leader.Store(raft.ServerID("a"))
	inner := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: raftnettest.NewPipes("b"), MaxPool: 3, Timeout: time.Minute, Logger: hclog.NewNullLogger(),
	})
	a.Transport = newTransport(inner, dependencies{
		lease: newLease("b"), leaseTime: testLease, stalled: a.stalls.Load, onLeader: func() {},
		following: func() (uint64, raft.ServerID) { return a.term.Load(), a.leader.Load().(raft.ServerID) },
	})
	a.SetHeartbeatHandler(func(rpc raft.RPC) { a.passing <- rpc })
	return a
}

func (a *voter) close() { _ = a.Close(); a.CloseStreams() }

// heartbeat sends a heartbeat, and returns a channel that reports whether it succeeded.
func (a *voter) heartbeat(from string, term uint64) <-chan bool {
	out := make(chan bool, 1)
	go func() {
		var resp raft.AppendEntriesResponse
		err := a.NetworkTransport.AppendEntries("b", "b", &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header(from), Term: term}, &resp)
		out <- err == nil && resp.Success
	}()
	return out
}

// vote requests a vote, and returns a channel that reports whether it was granted.
func (a *voter) vote(from string, term uint64, transfer bool) <-chan bool {
	out := make(chan bool, 1)
	go func() {
		var resp raft.RequestVoteResponse
		err := a.NetworkTransport.RequestVote("b", "b", &raft.RequestVoteRequest{RPCHeader: raftnettest.Header(from), Term: term, LeadershipTransfer: transfer}, &resp)
		out <- err == nil && resp.Granted
	}()
	return out
}

// next returns the pending request for raft's main loop, or the heartbeat that bypasses the loop. Both are nil if
// nothing is pending.
func (a *voter) next() (loop, past *raft.RPC) {
	synctest.Wait()
	select {
	case rpc := <-a.Consumer():
		return &rpc, nil
	case rpc := <-a.passing:
		return nil, &rpc
	default:
		return nil, nil
	}
}

// A heartbeat bypasses raft's main loop only if it changes nothing. Otherwise raft would write a new term concurrently
// with that loop.
func TestHeartbeatBypassesMainLoop(t *testing.T) {
	for name, tc := range map[string]struct {
		from   string
		term   uint64
		leader raft.ServerID // the leader that raft follows in term 5
		passes bool
	}{
		"of the leader":     {"a", 5, "a", true},
		"of a newer term":   {"a", 6, "a", false},
		"of an older term":  {"a", 4, "a", false},
		"of another leader": {"c", 5, "a", false},
		"of a leader that raft does not follow yet": {"a", 5, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newVoter()
				defer a.close()
				a.leader.Store(tc.leader)
				answer := a.heartbeat(tc.from, tc.term)
				loop, past := a.next()
				if (past != nil) != tc.passes || (loop != nil) == tc.passes {
					t.Fatalf("raft's main loop got %v, its handler %v", loop, past)
				}
				rpc := loop
				if past != nil {
					rpc = past
				}
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
				if !<-answer {
					t.Error("the response was lost")
				}
			})
		})
	}
}

// While a vote request is pending, a server acknowledges no heartbeat: the old leader would extend its lease just
// before the vote is granted. Raft's disk may hang meanwhile, with the newer term partly written.
func TestNoHeartbeatDuringVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newVoter()
		defer a.close()
		time.Sleep(withMargin(testLease)) // votes are delayed after a start
		granted := a.vote("c", 6, false)
		vote, _ := a.next()
		if vote == nil {
			t.Fatal("raft did not receive the vote request")
		}
		followed := a.heartbeat("a", 5)
		if loop, past := a.next(); loop != nil || past != nil {
			t.Fatalf("raft got a heartbeat while it votes: %v, %v", loop, past)
		}
		a.term.Store(6)
		vote.Respond(&raft.RequestVoteResponse{Term: 6, Granted: true}, nil)
		if !<-granted {
			t.Error("the vote got lost")
		}
		late, past := a.next()
		if late == nil {
			t.Fatalf("raft's main loop did not get the heartbeat, its handler got %v", past)
		}
		late.Respond(&raft.AppendEntriesResponse{Term: 6}, nil)
		if <-followed {
			t.Error("the old leader's heartbeat was acknowledged")
		}
	})
}

// Raft starts an election on its own timer, without a request that the transport could intercept. It requests pre-votes
// first, so these wait for any heartbeat that is bypassing the main loop. Otherwise that heartbeat could write the old
// term after the election has written a newer one.
func TestPreVoteWaitsForHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newVoter()
		defer a.close()
		a.heartbeat("a", 5)
		time.Sleep(testLease)
		sent := make(chan error, 1)
		go func() {
			sent <- a.RequestPreVote("b", "b", &raft.RequestPreVoteRequest{RPCHeader: raftnettest.Header("b"), Term: 6}, &raft.RequestPreVoteResponse{})
		}()
		synctest.Wait()
		select {
		case rpc := <-a.Consumer():
			t.Fatalf("%T was sent while a heartbeat was being handled", rpc.Command)
		default:
		}
		rpc := <-a.passing
		rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		rpc = <-a.Consumer()
		rpc.Respond(&raft.RequestPreVoteResponse{}, nil)
		if err := <-sent; err != nil {
			t.Error(err)
		}
	})
}

// A restarted server does not know which leader it has acknowledged. It delays its votes until any lease has expired,
// except in a leadership transfer.
func TestNoVoteAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newVoter()
		defer a.close()
		begun := time.Now()
		a.vote("c", 6, false)
		if loop, _ := a.next(); loop != nil {
			t.Error("raft received the vote request immediately after the start")
		}
		a.vote("c", 6, true)
		rpc, _ := a.next()
		if rpc == nil {
			t.Fatal("raft did not receive the vote request of a leadership transfer")
		}
		rpc.Respond(&raft.RequestVoteResponse{}, nil)
		late := <-a.Consumer()
		if d := time.Since(begun); d != withMargin(testLease) {
			t.Errorf("raft received the vote request after %v", d)
		}
		late.Respond(&raft.RequestVoteResponse{}, nil)
	})
}

// While raft's main loop is in a slow write, a heartbeat that waits for it must not delay the leader's, whose lease would
// expire.
func TestWaitingHeartbeatBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newVoter()
		defer a.close()
		a.leader.Store(raft.ServerID(""))
		a.heartbeat("c", 4)
		answer := a.heartbeat("a", 5)
		synctest.Wait()
		a.leader.Store(raft.ServerID("a")) // the main loop has started to store an append
		select {
		case rpc := <-a.passing:
			rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			<-answer
		case <-time.After(testLease / 10):
			t.Error("the leader's heartbeat waits for the main loop")
		}
	})
}
