// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

const voteWrite = 300 * time.Millisecond

// slowVotes is a VoteLog whose writes become durable after voteWrite.
type slowVotes struct {
	*raft.InmemStore
	mu     sync.Mutex
	writes []string // the durable state after each
}

func (s *slowVotes) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	time.Sleep(voteWrite)
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, value := range values {
		_ = s.InmemStore.Set([]byte(key), value)
	}
	for key, n := range numbers {
		_ = s.InmemStore.SetUint64([]byte(key), n)
	}
	term, _ := s.GetUint64([]byte(keyTerm))
	voteTerm, _ := s.GetUint64([]byte(keyVoteTerm))
	candidate, _ := s.Get([]byte(keyVoteCandidate))
	s.writes = append(s.writes, fmt.Sprintf("term %d, voted %q in %d", term, candidate, voteTerm))
	return nil
}

func (s *slowVotes) Set(key, value []byte) error {
	return s.SetAll(map[string][]byte{string(key): value}, nil)
}

func (s *slowVotes) SetUint64(key []byte, n uint64) error {
	return s.SetAll(nil, map[string]uint64{string(key): n})
}

// expect checks which writes have become durable since the last call.
func (s *slowVotes) expect(t *testing.T, want ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.writes, want) {
		t.Errorf("durable writes: %q, want %q", s.writes, want)
	}
	s.writes = nil
}

// newElector starts server b with a real raft and slow votes, in term 1. The test plays the voters a and c, and the
// non-voter d.
func newElector(t *testing.T, timeout time.Duration) (b *Transport, others *raft.NetworkTransport, votes *slowVotes) {
	t.Helper()
	own, theirs := raftnettest.NewPipes("b"), raftnettest.NewPipes("a")
	own.To, theirs.To = theirs, own
	log, handle := hclog.NewNullLogger(), new(Handle)
	others = raft.NewNetworkTransportWithLogger(theirs, raftPool, time.Minute, log)
	var spawned sync.WaitGroup
	b = New(Options{
		Self: peernet.Peer{ID: "b", Addr: "b"}, Raft: handle, Stream: own, LeaseTime: 100 * time.Millisecond, Logger: log,
		Stalled: func() bool { return false }, OnLeader: func() {}, Spawn: func(f func()) bool { spawned.Go(f); return true },
	})
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.HeartbeatTimeout, c.ElectionTimeout = "b", log, timeout, timeout
	votes, snapshots := &slowVotes{InmemStore: raft.NewInmemStore()}, raft.NewInmemSnapshotStore()
	servers := []raft.Server{{ID: "b", Address: "b"}, {ID: "a", Address: "a"}, {ID: "c", Address: "c"}, {ID: "d", Address: "d", Suffrage: raft.Nonvoter}}
	if err := raft.BootstrapCluster(c, votes, votes.InmemStore, snapshots, b, raft.Configuration{Servers: servers}); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(c, new(raft.MockFSM), votes, NewVotes(votes, b), snapshots, b)
	if err != nil {
		t.Fatal(err)
	}
	handle.Store(r)
	votes.expect(t, `term 1, voted "" in 0`)
	t.Cleanup(func() {
		stopped := r.Shutdown()
		_, _ = b.Close(), others.Close()
		b.CloseStreams()
		others.CloseStreams()
		if err := stopped.Error(); err != nil {
			t.Error(err)
		}
		spawned.Wait()
	})
	return b, others, votes
}

// Each response follows exactly the writes that it depends on.
func TestVoterWritesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, others, votes := newElector(t, time.Hour)
		for _, step := range []struct {
			name, from  string
			term, index uint64 // of the request, and of the candidate's last entry; b's is 1
			granted     bool
			writes      []string
		}{
			{"a new term", "a", 2, 1, true, []string{`term 2, voted "a" in 2`}},
			{"the same request again", "a", 2, 1, true, nil},
			{"a rival", "c", 2, 1, false, nil},
			{"a shorter log", "c", 3, 0, false, []string{`term 3, voted "a" in 2`}},
			{"another candidate of that term", "a", 3, 1, true, []string{`term 3, voted "a" in 3`}},
			{"a non-voter", "d", 4, 1, false, []string{`term 4, voted "d" in 4`}},
			{"whose vote was never cast", "c", 4, 1, true, []string{`term 4, voted "c" in 4`}},
		} {
			var resp raft.RequestVoteResponse
			req := &raft.RequestVoteRequest{RPCHeader: raftnettest.Header(step.from), Term: step.term, LastLogTerm: 1, LastLogIndex: step.index}
			if err := others.RequestVote("b", "b", req, &resp); err != nil || resp.Granted != step.granted {
				t.Errorf("%s: %+v, %v", step.name, resp, err)
			}
			votes.expect(t, step.writes...)
		}
	})
}

func TestCandidateLeadsOnlyOnceItsVoteIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others, votes := newElector(t, time.Second)
		requests := 0
		for {
			rpc := <-others.Consumer()
			switch req := rpc.Command.(type) {
			case *raft.RequestPreVoteRequest:
				rpc.Respond(&raft.RequestPreVoteResponse{Term: req.Term, Granted: true}, nil)
			case *raft.RequestVoteRequest:
				requests++
				votes.expect(t) // the request does not wait for the write
				rpc.Respond(&raft.RequestVoteResponse{Term: req.Term, Granted: true}, nil)
				if synctest.Wait(); b.raft.Load().State() == raft.Leader {
					t.Error("b leads a term that it has not stored")
				}
			default:
				votes.expect(t, `term 2, voted "b" in 2`)
				if requests != 2 {
					t.Errorf("b sent %d vote requests to two voters", requests)
				}
				return
			}
		}
	})
}

// After a power failure, the voters would repeat their votes for a candidate that has lost the entry.
func TestEarlyRequestNamesOnlyDurableEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLog(t, "a", "b", "c")
		defer l.close(t)
		requests := 0
		tr := &Transport{dependencies: dependencies{
			lease: newLease("a"), ahead: l.AheadLog, stalled: func() bool { return false },
			servers: func() []raft.Server { return []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}} },
			spawn:   func(func()) bool { requests++; return false },
		}}
		l.disk.Hang(vfstest.Match{Kind: vfstest.Disk}, vfstest.Before)
		if err := l.StoreAhead([]*raft.Log{{Index: 1, Term: term}}); err != nil {
			t.Fatal(err)
		}
		req := &raft.RequestVoteRequest{Term: term + 1, LastLogTerm: term, LastLogIndex: 1}
		if tr.requestEarly(req); requests != 0 {
			t.Errorf("%d requests name an entry that is on no disk", requests)
		}
		l.disk.Release()
		synctest.Wait()
		if tr.requestEarly(req); requests != 2 {
			t.Errorf("%d requests once it is durable, want 2", requests)
		}
	})
}

// A leader that has not noticed the next term must not start another.
func TestFormerLeaderStartsNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others, _ := newElector(t, time.Hour)
		tell := func(from string) error {
			return others.TimeoutNow("b", "b", &raft.TimeoutNowRequest{RPCHeader: raftnettest.Header(from)}, new(raft.TimeoutNowResponse))
		}
		heartbeat := func(from string, term uint64) {
			if err := others.AppendEntries("b", "b", &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header(from), Term: term}, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
		}
		heartbeat("a", 2)
		vote := &raft.RequestVoteRequest{RPCHeader: raftnettest.Header("c"), Term: 3, LastLogTerm: 1, LastLogIndex: 1, LeadershipTransfer: true}
		if err := others.RequestVote("b", "b", vote, new(raft.RequestVoteResponse)); err != nil {
			t.Fatal(err)
		}
		if tell("a") == nil {
			t.Error("accepted after a vote in the next term")
		}
		if heartbeat("c", 3); tell("a") == nil {
			t.Error("accepted while c leads")
		}
		if err := tell("c"); err != nil || b.raft.Load().State() != raft.Candidate {
			t.Errorf("the leader's request: %v", err)
		}
	})
}

// Raft counts every response to a heartbeat as support.
func TestHeartbeatFailsInOldTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others, _ := newElector(t, time.Hour)
		go func() { rpc := <-others.Consumer(); rpc.Respond(&raft.AppendEntriesResponse{Term: 3}, nil) }()
		if err := b.AppendEntries("a", "a", &raft.AppendEntriesRequest{RPCHeader: b.header(), Term: 2}, new(raft.AppendEntriesResponse)); !errors.Is(err, errSuperseded) {
			t.Errorf("got %v", err)
		}
	})
}

func TestAbstain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others, _ := newElector(t, time.Second)
		start := time.Now()
		b.Abstain(10 * time.Second)
		rpc := <-others.Consumer()
		rpc.Respond(&raft.RequestPreVoteResponse{}, nil)
		if waited := time.Since(start); waited < 10*time.Second || waited > 12*time.Second {
			t.Errorf("b campaigned after %v", waited)
		}
	})
}
