// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

const voteWrite = 300 * time.Millisecond

// slowVotes is a VoteLog whose writes take voteWrite. The keys become durable one by one, in the order of failover.Log.
type slowVotes struct {
	*raft.InmemStore
	mu     sync.Mutex
	writes []string // the durable state after each write
}

func (s *slowVotes) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	for _, key := range []string{raftkey.CurrentTerm, raftkey.LastVoteCandidate, raftkey.LastVoteTerm} {
		time.Sleep(voteWrite / 3)
		if value, ok := values[key]; ok {
			_ = s.InmemStore.Set([]byte(key), value)
		} else if n, ok := numbers[key]; ok {
			_ = s.InmemStore.SetUint64([]byte(key), n)
		}
	}
	d := s.durable()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes = append(s.writes, fmt.Sprintf("term %d, voted %q in %d", d.term, d.candidate, d.voteTerm))
	return nil
}

// storedVote is what a power failure leaves of a slowVotes.
type storedVote struct {
	term, voteTerm uint64
	candidate      []byte
}

func (s *slowVotes) durable() (d storedVote) {
	d.term, _ = s.GetUint64([]byte(raftkey.CurrentTerm))
	d.voteTerm, _ = s.GetUint64([]byte(raftkey.LastVoteTerm))
	d.candidate, _ = s.Get([]byte(raftkey.LastVoteCandidate))
	return d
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
	return restartElector(t, timeout, storedVote{term: 1})
}

// restartElector is newElector with a stored term and vote.
func restartElector(t *testing.T, timeout time.Duration, stored storedVote) (b *Transport, others *raft.NetworkTransport, votes *slowVotes) {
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
	_ = votes.InmemStore.SetUint64([]byte(raftkey.CurrentTerm), stored.term)
	_ = votes.InmemStore.SetUint64([]byte(raftkey.LastVoteTerm), stored.voteTerm)
	_ = votes.InmemStore.Set([]byte(raftkey.LastVoteCandidate), stored.candidate)
	r, err := raft.NewRaft(c, new(raft.MockFSM), votes, NewVotes(votes, b), snapshots, b)
	if err != nil {
		t.Fatal(err)
	}
	handle.Store(r)
	votes.expect(t, fmt.Sprintf("term %d, voted %q in %d", stored.term, stored.candidate, stored.voteTerm))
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
			term, index uint64 // the request's term and the candidate's last index; b's last index is 1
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

// grants reports whether b votes for a candidate whose log ends at an index. The log of b ends at 1.
func grants(others *raft.NetworkTransport, candidate string, term, index uint64) bool {
	var resp raft.RequestVoteResponse
	req := &raft.RequestVoteRequest{RPCHeader: raftnettest.Header(candidate), Term: term, LastLogTerm: 1, LastLogIndex: index}
	return others.RequestVote("b", "b", req, &resp) == nil && resp.Granted
}

// The power fails before, between and after the keys of a write. Whatever b has promised by then must hold after its restart.
func TestPowerFailureDuringVote(t *testing.T) {
	type elector = *raft.NetworkTransport
	for name, tc := range map[string]struct {
		timeout time.Duration
		// begin returns when b starts to store term 2. promised reports whether b must refuse the rival from now on.
		begin      func(b *Transport, others elector) (promised func() bool)
		rival      string
		rivalIndex uint64
	}{
		"a voter": {time.Hour, func(_ *Transport, others elector) func() bool {
			var granted atomic.Bool
			go func() { granted.Store(grants(others, "a", 2, 1)) }()
			return granted.Load
		}, "c", 1},
		"a candidate with a shorter log": {time.Hour, func(_ *Transport, others elector) func() bool {
			go grants(others, "a", 2, 0)
			return func() bool { return true }
		}, "a", 0},
		"a candidate": {time.Second, func(b *Transport, others elector) func() bool {
			for votes := 0; votes < 2; {
				rpc := <-others.Consumer()
				if _, ok := rpc.Command.(*raft.RequestVoteRequest); ok {
					votes++
					rpc.Respond(&raft.RequestVoteResponse{Term: 2, Granted: true}, nil)
				} else {
					rpc.Respond(&raft.RequestPreVoteResponse{Term: 2, Granted: true}, nil)
				}
			}
			return func() bool { return b.raft.Load().State() == raft.Leader }
		}, "c", 1},
	} {
		for after := voteWrite / 6; after < voteWrite*4/3; after += voteWrite / 3 {
			synctest.Test(t, func(t *testing.T) {
				b, others, votes := newElector(t, tc.timeout)
				time.Sleep(200 * time.Millisecond) // no votes just after a start
				hasPromised := tc.begin(b, others)
				time.Sleep(after)
				promised, left := hasPromised(), votes.durable()
				if after > voteWrite && !promised {
					t.Errorf("%s: b has not acted %v after its write", name, after-voteWrite)
				}
				if _, others, _ = restartElector(t, time.Hour, left); promised && grants(others, tc.rival, 2, tc.rivalIndex) {
					t.Errorf("%s: after a power failure at %v that left %+v, b votes for %s", name, after, left, tc.rival)
				}
				time.Sleep(voteWrite) // for the write that was interrupted
			})
		}
	}
}

// A disk test that overlaps a vote either stores the term of that vote or is written before it.
func TestRewriteKeepsTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _, _ := newElector(t, time.Hour)
		log := &slowVotes{InmemStore: raft.NewInmemStore()}
		v := NewVotes(log, b)
		enter := func(term uint64) {
			if err := v.SetUint64([]byte(raftkey.CurrentTerm), term); err != nil {
				t.Error(err)
			}
		}
		enter(1)
		ctx, cancel := context.WithTimeout(t.Context(), voteWrite/2)
		defer cancel()
		if _, err := v.Rewrite(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a write that outlasts its context: %v", err)
		}
		go enter(2)
		time.Sleep(voteWrite)
		if _, err := v.Rewrite(t.Context()); err != nil {
			t.Error(err)
		}
		const first, second = `term 1, voted "" in 0`, `term 2, voted "" in 0`
		log.expect(t, first, first, second, second)
	})
}

// An early vote request must not name an entry that is not durable yet. Otherwise, after a power failure, the voters would
// repeat their votes for a candidate that has lost the entry.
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

// A leader whose disks hang may keep sending heartbeats after the election of its successor has failed.
func TestFormerLeaderBlocksNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, others, _ := newElector(t, time.Hour)
		heartbeat := func() {
			if err := others.AppendEntries("b", "b", &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("a"), Term: 2}, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
		}
		heartbeat()
		heartbeat() // again, because the first heartbeat had to wait until its term was written
		vote := &raft.RequestVoteRequest{RPCHeader: raftnettest.Header("c"), Term: 3, LeadershipTransfer: true}
		if err := others.RequestVote("b", "b", vote, new(raft.RequestVoteResponse)); err != nil {
			t.Fatal(err)
		}
		if grants(others, "c", 4, 1) {
			t.Error("b voted during the lease of a")
		}
		time.Sleep(withMargin(maxReadLease))
		if heartbeat(); !grants(others, "c", 4, 1) {
			t.Error("a heartbeat that b has refused keeps it from voting")
		}
	})
}

func TestAbstain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others, _ := newElector(t, time.Second)
		start := time.Now()
		b.Abstain(10 * time.Second)
		if others.TimeoutNow("b", "b", &raft.TimeoutNowRequest{RPCHeader: raftnettest.Header("a")}, new(raft.TimeoutNowResponse)) == nil {
			t.Fatal("b accepted a transfer, which would depose the leader without electing b")
		}
		rpc := <-others.Consumer()
		rpc.Respond(&raft.RequestPreVoteResponse{}, nil)
		if waited := time.Since(start); waited < 10*time.Second || waited > 12*time.Second {
			t.Errorf("b campaigned after %v", waited)
		}
	})
}

// Servers can swap their addresses within a term, whether or not the voter restarts meanwhile. The first case fails without
// claimAddress, and the second if Votes.Get returns the stored address.
func TestVoteIsNotInheritedWithAnAddress(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			_, others, votes := newElector(t, time.Hour)
			if !grants(others, "a", 2, 1) {
				t.Fatal("b refuses the first candidate")
			}
			if restarts {
				_, others, _ = restartElector(t, time.Hour, votes.durable())
			}
			header := raftnettest.Header("c")
			header.Addr = raftnettest.Header("a").Addr
			for term, want := range []bool{2: false, 3: true} {
				if term < 2 {
					continue
				}
				var resp raft.RequestVoteResponse
				req := &raft.RequestVoteRequest{RPCHeader: header, Term: uint64(term), LastLogTerm: 1, LastLogIndex: 1}
				err := others.RequestVote("b", "b", req, &resp)
				if got := err == nil && resp.Granted; got != want {
					t.Errorf("restart %t: in term %d, b votes for c at the address of a: %t, want %t", restarts, term, got, want)
				}
			}
		})
	}
}

// A candidate has stored its own address as its vote, which raft would repeat for a rival that advertises that address too.
func TestOwnVoteIsNotInheritedWithAnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, others, _ := newElector(t, time.Hour)
		header := raftnettest.Header("a")
		header.Addr = raftnettest.Header("b").Addr
		var resp raft.RequestVoteResponse
		err := others.RequestVote("b", "b", &raft.RequestVoteRequest{RPCHeader: header, Term: 2, LastLogTerm: 1, LastLogIndex: 1}, &resp)
		if err == nil && resp.Granted {
			t.Error("b votes for a candidate at its own address")
		}
	})
}
