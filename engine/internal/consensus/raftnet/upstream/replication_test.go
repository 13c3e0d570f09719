// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upstream

import (
	"errors"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func (s *server) expectCommit(when string, want uint64) {
	s.t.Helper()
	if got := s.CommitIndex(); got != want {
		s.t.Errorf("%s: the commit index is %d, want %d", when, got, want)
	}
}

func TestOlderTermIsRejected(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.mustAccept(vote("c", 3))
		if accepted(s.sendFast(heartbeat("a", 2))) || s.accepts(heartbeat("a", 2)) || s.accepts(entries(2, 1)) {
			t.Error("b acknowledged the leader of term 2 after it voted in term 3")
		}
	})
}

func TestAppendNeedsNoLeader(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		anonymous := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
		s.send(&raft.AppendEntriesRequest{RPCHeader: anonymous, Term: 3})
		if s.accepts(entries(2, 1)) || s.accepts(snapshot(2, 5)) {
			t.Fatal("b still accepts the leader of term 2")
		}
		survivors := raft.Configuration{Servers: voters.Servers[1:]}
		req := entries(3, 1)
		req.RPCHeader = anonymous
		req.Entries[0].Type = raft.LogConfiguration
		req.Entries[0].Data = raft.EncodeConfiguration(survivors)
		s.mustAccept(req)
		if _, leader := s.LeaderWithID(); leader != "" || !slices.Equal(s.servers(), survivors.Servers) {
			t.Errorf("b follows %q, and has the servers %v", leader, s.servers())
		}
	})
}

func TestSuccessMeansAllEntriesAreStored(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.disk.writes.take()
		release := s.stall("store")
		response := s.send(entries(1, 1024))
		if len(response) > 0 {
			t.Fatal("b responded before it had stored the entries")
		}
		release()
		if !accepted(response) {
			t.Error("b rejected more than MaxAppendEntries entries")
		}
		expect(t, "writes", &s.disk.writes, "store 2-1025")
		s.onDisk("store", fail)
		if s.accepts(entriesAfter(1025, 1, 1, 1)) {
			t.Error("b acknowledged an entry that it could not store")
		}
	})
}

func TestEmptyAppendCommits(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.mustAccept(entries(2, 3))
		req := entriesAfter(3, 2, 2, 0)
		req.LeaderCommitIndex = 2
		s.mustAccept(req)
		expect(t, "applied entries", &s.fsm.applied, 2)
		req.LeaderCommitIndex = 1
		s.mustAccept(req)
		s.expectCommit("after a lower commit index", 2)
		if s.LastIndex() != 4 {
			t.Errorf("the log ends at %d, want 4", s.LastIndex())
		}
	})
}

func TestCommitNeedsAcknowledgedEntries(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		wait, release := s.gate()
		s.peers.appends.each(func() error {
			wait()
			return nil
		})
		s.propose()
		s.peers.heartbeats.set(func(_ raft.ServerID, _ *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
			resp.LastLog = 3
			return nil
		})
		advance(2 * timeout)
		s.expectCommit("while the acknowledgements are held", 2)
		release()
		s.expectCommit("after the acknowledgements", 3)
	})
}

func TestFormerLeaderStepsDownBeforeItWrites(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.peers.appends.each(fail)
		s.propose()
		s.disk.writes.take()
		s.onDisk("", func() error {
			if s.State() == raft.Leader {
				t.Error("b is still the leader while it stores another leader's append")
			}
			return nil
		})
		s.mustAccept(entriesAfter(2, 2, 3, 1))
		expect(t, "writes", &s.disk.writes, "CurrentTerm=3", "delete 3-3", "store 3-3")
	})
}

func TestVotersChangeAfterTheirEntryIsStored(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.peers.appends.each(fail) // the change is never committed
		var sizes record[int]
		s.onDisk("store", func() error {
			sizes.add(len(s.servers()))
			return nil
		})
		s.RemoveServer("c", 0, 0)
		s.propose()
		expect(t, "servers while the change and the next entry are stored", &sizes, 3, 2)
	})
}

func TestEachConfigurationHasItsOwnMemory(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		before := s.servers()
		must(t, s.DemoteVoter("c", 0, 0).Error())
		if &s.servers()[0] == &before[0] || !slices.Equal(before, voters.Servers) {
			t.Error("the new configuration reuses the memory of the old one")
		}
	})
}

func TestAccessorsBypassMainLoop(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.stall("CurrentTerm")
		s.send(vote("a", 2))
		done := make(chan error, 1)
		go func() {
			s.Stats()
			s.State()
			s.CurrentTerm()
			s.LeaderWithID()
			s.LastContact()
			s.LastIndex()
			s.CommitIndex()
			s.AppliedIndex()
			done <- errors.Join(s.GetConfiguration().Error(), s.ReloadConfig(s.ReloadableConfig()))
		}()
		synctest.Wait()
		if len(done) == 0 {
			t.Fatal("an accessor waits for the main loop")
		}
		must(t, <-done)
	})
}

func TestProgressIsReadFromReturnedRequest(t *testing.T) {
	// Raft passes entries 3 to 5, and the transport reports fewer or more.
	for _, last := range []uint64{4, 6} {
		run(t, func(t *testing.T, s *server) {
			s.lead()
			s.peers.appends.each(fail)
			for range 3 {
				s.propose()
			}
			wait, release := s.gate()
			var next record[uint64]
			s.peers.appends.set(func(to raft.ServerID, req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
				if to == "a" && req.PrevLogEntry == 2 && len(req.Entries) == 3 {
					wait()
					*req = *entriesAfter(last-1, 2, 2, 1)
					return nil
				}
				if req.PrevLogEntry != 2 {
					next.add(req.PrevLogEntry)
				}
				return errInjected
			})
			advance(timeout)
			s.propose()
			release()
			s.expectCommit("after the overwritten request", last)
			expect(t, "the previous entry of the next request", &next, last)
		})
	}
}

func TestPipelineCountsRequestOfResponse(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		p := s.leadWithPipeline()
		s.propose()
		s.propose()
		s.expectCommit("without a response", 2)
		p.respond(future{req: entriesAfter(2, 2, 2, 0), success: true})
		s.expectCommit("after a response to an empty request", 2)
		p.respond(future{req: entriesAfter(2, 2, 2, 1), success: true})
		s.expectCommit("after a response for entry 3", 3)
		p.respond(future{req: entriesAfter(3, 2, 2, 1)})
		s.expectCommit("after a rejection", 3)
	})
}

func TestPipelineContinuesFromReturnedRequest(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		p := s.leadWithPipeline()
		var previous record[uint64]
		wait, release := s.gate()
		p.appends.set(func(_ raft.ServerID, req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
			previous.add(req.PrevLogEntry)
			wait()
			*req = *entriesAfter(3, 2, 2, 1)
			return nil
		})
		s.propose()
		s.propose()
		release()
		expect(t, "the previous entries in the pipeline", &previous, 2, 4)

		p.respond(future{req: entriesAfter(2, 2, 2, 1), success: true})
		p.appends.each(fail)
		s.peers.appends.set(func(to raft.ServerID, req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
			if to == "a" && len(req.Entries) > 0 {
				previous.add(req.PrevLogEntry)
			}
			return nil
		})
		advance(timeout)
		expect(t, "the previous entry after the pipeline failed", &previous, 3)
	})
}

func TestMissingEntrySendsSnapshot(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.propose()
		must(t, s.Snapshot().Error())
		var sent record[raft.ServerID]
		s.peers.snapshots.set(func(to raft.ServerID, _ *raft.InstallSnapshotRequest, _ *raft.InstallSnapshotResponse) error {
			sent.add(to)
			return nil
		})
		s.onDisk("read 2", func() error { return raft.ErrLogNotFound })
		rejected := false
		s.peers.appends.set(func(to raft.ServerID, _ *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
			if to == "c" && !rejected {
				rejected = true
				*resp = raft.AppendEntriesResponse{LastLog: 1}
			}
			return nil
		})
		advance(timeout)
		expect(t, "recipients of a snapshot", &sent, "c")
	})
}

func TestExitDuringReadAppliesNothing(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		var applied record[uint64]
		s.onDisk("read 2", func() error {
			applied.add(s.AppliedIndex())
			runtime.Goexit()
			return nil
		})
		req := entries(2, 2)
		req.LeaderCommitIndex = 3
		s.send(req)
		expect(t, "the applied index during the read", &applied, 0)
		s.stop()
		expect(t, "applied entries", &s.fsm.applied)
	})
}

func TestApplyErrorTellsWhetherEntryWasStored(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		check := func(f raft.ApplyFuture, want error, writes ...string) {
			t.Helper()
			if err := f.Error(); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			expect(t, "writes before "+want.Error(), &s.disk.writes, writes...)
		}
		s.disk.writes.take()
		check(s.propose(), raft.ErrNotLeader)

		s.lead()
		s.disk.writes.take()
		transfer := s.LeadershipTransferToServer("a", "a:1")
		synctest.Wait()
		check(s.propose(), raft.ErrLeadershipTransferInProgress)
		_ = transfer.Error() // it times out
		synctest.Wait()

		s.peers.appends.each(fail)
		s.peers.heartbeats.each(fail)
		check(s.propose(), raft.ErrLeadershipLost, "store 3-3")
	})
}

func TestApplyQueuesWhileMainLoopWaits(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		release := s.stall("store")
		s.propose()
		var queued []raft.ApplyFuture
		for range s.config.MaxAppendEntries {
			queued = append(queued, s.Apply(nil, timeout/1000))
		}
		release()
		for _, f := range queued {
			must(t, f.Error())
		}
	})
}

func TestLeaderAppliesSubmittedBuffer(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		data := []byte("command")
		f := s.Apply(data, 0)
		must(t, f.Error())
		if applied := f.Response().([]byte); &applied[0] != &data[0] {
			t.Error("the state machine received a copy")
		}
	})
}

func TestNewerTermEndsReplication(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.peers.preVotes.each(fail)
		release := s.stall("store")
		s.propose()
		s.peers.appends.set(func(_ raft.ServerID, _ *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
			*resp = raft.AppendEntriesResponse{Term: 3}
			return nil
		})
		advance(timeout)
		var sent record[bool]
		count := func() error {
			sent.add(true)
			return nil
		}
		s.peers.appends.each(count)
		s.peers.heartbeats.each(count)
		advance(timeout)
		expect(t, "requests while the main loop waits", &sent)
		release()
		if s.State() != raft.Follower || s.CurrentTerm() != 2 {
			t.Errorf("b is a %v in term %d", s.State(), s.CurrentTerm())
		}
	})
}
