// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upstream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
)

// voteWrites are the keys that a vote in a new term writes.
var voteWrites = []string{raftkey.CurrentTerm, raftkey.LastVoteTerm, raftkey.LastVoteCandidate}

func TestVoteIsRecordedByAddress(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.mustAccept(vote("a", 2))
		rival := vote("c", 2)
		rival.ID = []byte("a")
		if s.accepts(rival) {
			t.Error("b voted for two addresses in one term")
		}
		same := vote("a", 2)
		same.ID = []byte("b")
		s.mustAccept(same)
	})
}

func TestStableKeys(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		expect(t, "writes of a start", &s.disk.writes, raftkey.CurrentTerm+"=1")
		s.mustAccept(vote("a", 2))
		expect(t, "writes of a voter", &s.disk.writes, raftkey.CurrentTerm+"=2", raftkey.LastVoteTerm+"=2", raftkey.LastVoteCandidate+"=a:1")
	})
}

func TestOrderOfVoteWrites(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		expect(t, "writes of a start", &s.disk.writes, "CurrentTerm=1")
		s.mustAccept(vote("a", 2))
		expect(t, "writes of a voter", &s.disk.writes, "CurrentTerm=2", "LastVoteTerm=2", "LastVoteCand=a:1")
		s.mustAccept(vote("a", 3))
		expect(t, "writes for the same candidate", &s.disk.writes, "CurrentTerm=3", "LastVoteTerm=3", "LastVoteCand=a:1")
		advance(3 * timeout)
		expect(t, "writes of a candidate", &s.disk.writes, "CurrentTerm=4", "LastVoteTerm=4", "LastVoteCand=b:1", "store 2-2")
	})
}

func TestVoterWaitsForItsWrites(t *testing.T) {
	for _, key := range voteWrites {
		run(t, func(t *testing.T, s *server) {
			release := s.stall(key)
			response := s.send(vote("a", 2))
			if len(response) > 0 {
				t.Fatalf("b responded while it was writing %s", key)
			}
			release()
			if !accepted(response) {
				t.Errorf("b did not vote after writing %s", key)
			}
		})
	}
}

func TestCandidateWaitsForItsWrites(t *testing.T) {
	for _, key := range voteWrites {
		run(t, func(t *testing.T, s *server) {
			release := s.stall(key)
			s.mustAccept(&raft.TimeoutNowRequest{RPCHeader: header("a")})
			if s.State() != raft.Candidate {
				t.Fatalf("while it writes %s, b is a %v", key, s.State())
			}
			release()
			if s.State() != raft.Leader {
				t.Errorf("after writing %s, b is a %v", key, s.State())
			}
		})
	}
}

func TestStoredVoteCountsOnlyWithItsTerm(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		must(t, s.disk.Set([]byte("LastVoteCand"), []byte("a:1")))
		behind := vote("a", 2)
		behind.LastLogIndex = 0
		if s.accepts(behind) {
			t.Error("b repeated a vote whose term is hidden, without comparing logs")
		}
		s.stop()
		must(t, s.disk.SetUint64([]byte("LastVoteTerm"), 2))
		s.start()
		if s.accepts(vote("c", 2)) {
			t.Error("b ignored a stored vote that it had not cast")
		}
		s.mustAccept(vote("a", 2))
	})
}

func TestOnlyCampaignStoresTermAsCandidate(t *testing.T) {
	const term = 99
	for name, raiseTerm := range map[string]func(*server){
		"vote request": func(s *server) { s.send(vote("a", term)) },
		"append":       func(s *server) { s.send(entries(term, 1)) },
		"snapshot":     func(s *server) { s.send(snapshot(term, 5)) },
		"pre-vote response": func(s *server) {
			s.peers.preVotes.set(func(_ raft.ServerID, _ *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
				*resp = raft.RequestPreVoteResponse{Term: term}
				return nil
			})
		},
		"vote response": func(s *server) {
			s.peers.votes.set(func(_ raft.ServerID, _ *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
				*resp = raft.RequestVoteResponse{Term: term}
				return nil
			})
		},
	} {
		run(t, func(t *testing.T, s *server) {
			var states record[raft.RaftState]
			recordState := func() error {
				states.add(s.State())
				return nil
			}
			s.peers.votes.each(fail)
			s.onDisk("CurrentTerm=2", recordState)
			advance(2 * timeout)
			expect(t, "state during a campaign's write", &states, raft.Candidate)
			s.onDisk("CurrentTerm=99", recordState)
			raiseTerm(s)
			advance(2 * timeout)
			expect(t, "state during the write for a newer "+name, &states, raft.Follower)
		})
	}
}

func TestFailedVoteRequestIsRefusal(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.peers.votes.each(fail)
		advance(10 * timeout)
		if s.State() != raft.Candidate {
			t.Errorf("b is a %v although its vote requests fail", s.State())
		}
	})
}

func TestPreVotePrecedesNewTerm(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.mustAccept(heartbeat("a", 1))
		s.disk.writes.take()
		s.peers.preVotes.each(fail)
		advance(10 * timeout)
		expect(t, "writes without a pre-vote", &s.disk.writes)
		if _, leader := s.LeaderWithID(); leader != "" || s.State() != raft.Candidate {
			t.Errorf("b is a %v that follows %q", s.State(), leader)
		}
	})
}

func TestPreVoteChangesNothing(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.disk.writes.take()
		s.mustAccept(preVote("a", 2))
		s.mustAccept(preVote("c", 2))
		expect(t, "writes of pre-votes", &s.disk.writes)
		if s.CurrentTerm() != 1 {
			t.Errorf("a pre-vote raised the term to %d", s.CurrentTerm())
		}
	})
}

func TestOnlyTimeoutNowMarksTransfer(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		var marked record[uint64]
		s.peers.votes.set(func(to raft.ServerID, req *raft.RequestVoteRequest, _ *raft.RequestVoteResponse) error {
			if to == "a" && req.LeadershipTransfer {
				marked.add(req.Term)
			}
			return errInjected
		})
		s.mustAccept(&raft.TimeoutNowRequest{RPCHeader: header("a")})
		advance(10 * timeout)
		if s.CurrentTerm() < 3 {
			t.Fatal("b did not repeat its campaign")
		}
		expect(t, "terms that are marked as transfers", &marked, 2)
	})
}

func TestLeaderIsForgottenBeforeResponse(t *testing.T) {
	transfer := vote("c", 2)
	transfer.LeadershipTransfer = true
	for req, wantTerm := range map[any]uint64{transfer: 2, &raft.TimeoutNowRequest{RPCHeader: header("a")}: 1} {
		run(t, func(t *testing.T, s *server) {
			s.mustAccept(heartbeat("a", 1))
			response := make(chan raft.RPCResponse) // unbuffered, so that raft stops at its response
			s.peers.requests <- raft.RPC{Command: req, RespChan: response}
			synctest.Wait()
			if _, leader := s.LeaderWithID(); leader != "" || s.CurrentTerm() != wantTerm {
				t.Errorf("when b responds to %T, it follows %q in term %d", req, leader, s.CurrentTerm())
			}
			<-response
		})
	}
}

func TestHeartbeatOfCurrentLeaderWritesNothing(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.stall("store")
		s.send(entries(2, 1))
		s.disk.writes.take()
		if !accepted(s.sendFast(heartbeat("a", 2))) {
			t.Error("the heartbeat waits for the main loop")
		}
		expect(t, "writes of a heartbeat", &s.disk.writes)
	})
}

func TestOnlyHeartbeatsTakeFastPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport, _ := newNetworkTransport(t)
		transport.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(new(raft.AppendEntriesResponse), nil) })
		isFast := func(req *raft.AppendEntriesRequest) bool { // any other request times out
			return transport.AppendEntries("b", "b:1", req, new(raft.AppendEntriesResponse)) == nil
		}
		if !isFast(heartbeat("a", 2)) {
			t.Error("a heartbeat did not take the fast path")
		}
		commit := heartbeat("a", 2)
		commit.LeaderCommitIndex = 1
		for _, req := range []*raft.AppendEntriesRequest{commit, entries(2, 0), entriesAfter(0, 0, 2, 1)} {
			if isFast(req) {
				t.Errorf("%+v took the fast path", req)
			}
		}
	})
}

func TestLeaderFieldIsIgnored(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		req := heartbeat("a", 2)
		req.Leader = []byte("\x00lease") //nolint:staticcheck // the deprecated field is the subject
		s.mustAccept(req)
		if address, id := s.LeaderWithID(); address != "a:1" || id != "a" {
			t.Errorf("b follows %q at %q", id, address)
		}
	})
}

func TestLowerTimeoutChecksLeader(t *testing.T) {
	const lease = timeout / 2
	for silence, want := range map[time.Duration]raft.RaftState{lease - 1: raft.Follower, lease: raft.Candidate} {
		run(t, func(t *testing.T, s *server) {
			s.peers.preVotes.each(fail)
			s.mustAccept(heartbeat("a", 2))
			advance(silence)
			s.reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout = lease })
			if s.State() != want {
				t.Errorf("after %v of silence, b is a %v, want %v", silence, s.State(), want)
			}
		})
	}
}

func TestElectionTimeoutAppliesToNextRound(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.peers.votes.each(fail)
		s.mustAccept(&raft.TimeoutNowRequest{RPCHeader: header("a")})
		s.reload(func(c *raft.ReloadableConfig) { c.ElectionTimeout = time.Minute })
		advance(time.Minute)
		if s.CurrentTerm() != 3 {
			t.Errorf("b is in term %d, want 3: one short round, and then a long one", s.CurrentTerm())
		}
	})
}
