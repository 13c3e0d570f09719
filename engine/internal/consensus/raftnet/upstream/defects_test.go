// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upstream

import (
	"errors"
	"io"
	"os"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Each test in this file passes while raft has the defect. Its comment states the behavior that would be correct.

// A voter should consider a candidate with a longer log, which may have become a voter in the entries that this server
// lacks. Otherwise a live majority can fail to elect a leader.
func TestDefectUnknownCandidateIsRefused(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		if s.accepts(preVote("d", 2)) || s.accepts(vote("d", 2)) {
			t.Error("b supports a candidate that is not in its configuration")
		}
	})
}

// A delayed TimeoutNow request from a former leader should not depose its successor.
func TestDefectFormerLeaderForcesElection(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.mustAccept(heartbeat("a", 2))
		s.mustAccept(heartbeat("c", 3))
		s.send(&raft.TimeoutNowRequest{RPCHeader: header("a")})
		if s.CurrentTerm() != 4 {
			t.Error("b ignored the former leader")
		}
	})
}

// A leader should step down when the response to a heartbeat has a newer term.
func TestDefectHeartbeatIgnoresNewerTerm(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.peers.preVotes.each(fail)
		s.peers.appends.each(fail)
		s.peers.heartbeats.set(func(_ raft.ServerID, _ *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
			*resp = raft.AppendEntriesResponse{Term: 3}
			return nil
		})
		advance(10 * timeout)
		if s.State() != raft.Leader {
			t.Error("b stepped down")
		}
	})
}

// A leader should stop its heartbeats when it steps down, and not only after it has stored the newer term.
func TestDefectFormerLeaderSendsHeartbeats(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.stall("CurrentTerm=3")
		req := vote("a", 3)
		req.LeadershipTransfer = true
		s.send(req)
		advance(timeout)
		var sent record[bool]
		s.peers.heartbeats.each(func() error {
			sent.add(true)
			return nil
		})
		advance(timeout)
		if n := len(sent.take()); s.State() != raft.Follower || n == 0 {
			t.Errorf("b is a %v, and has sent %d heartbeats", s.State(), n)
		}
	})
}

// A term should never decrease, but the heartbeat handler and the main loop write it concurrently.
func TestDefectHeartbeatLowersTerm(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		release := s.stall("CurrentTerm=2")
		s.sendFast(heartbeat("a", 2))
		s.mustAccept(vote("c", 3))
		release()
		stored, err := s.disk.GetUint64([]byte("CurrentTerm"))
		must(t, err)
		if stored != 2 || s.CurrentTerm() != 2 {
			t.Errorf("b is in term %d, and has stored term %d", s.CurrentTerm(), stored)
		}
	})
}

// A server should not extend the old leader's lease once it has decided to vote for another candidate.
func TestDefectHeartbeatIsAcknowledgedDuringVote(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		release := s.stall("CurrentTerm=2")
		voted := s.send(vote("c", 2))
		acknowledged := accepted(s.sendFast(heartbeat("a", 1)))
		release()
		if !acknowledged || !accepted(voted) {
			t.Error("b did not support both servers")
		}
	})
}

// A leader without a majority should step down after its lease, also while its disk hangs.
func TestDefectLeaseWaitsForDisk(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.stall("store")
		s.propose()
		s.peers.appends.each(fail)
		s.peers.heartbeats.each(fail)
		advance(10 * timeout)
		if s.State() != raft.Leader {
			t.Error("b stepped down")
		}
	})
}

// VerifyLeader should count only the responses to requests that were sent after the call.
func TestDefectVerifyLeaderCountsEarlierHeartbeat(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		wait, release := s.gate()
		s.peers.appends.each(fail)
		s.peers.heartbeats.each(func() error {
			wait()
			return nil
		})
		advance(timeout / 5)
		s.peers.heartbeats.each(fail)
		verified := s.VerifyLeader()
		synctest.Wait()
		release()
		must(t, verified.Error())
	})
}

// A follower should commit no further than the last entry of the request. Its later entries may be a former leader's.
func TestDefectFollowerCommitsUnmatchedEntries(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.mustAccept(entries(2, 2))
		// The leader of term 3 has the same entry 2, and has committed an entry 3 of its own.
		req := entries(2, 1)
		req.Term = 3
		req.LeaderCommitIndex = 3
		s.mustAccept(req)
		expect(t, "applied entries", &s.fsm.applied, 2, 3)
	})
}

// A pipelined request that failed should not count as contact with the follower.
func TestDefectPipelineErrorCountsAsContact(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		p := s.leadWithPipeline()
		s.peers.heartbeats.each(fail)
		lease := s.config.LeaderLeaseTimeout
		advance(lease / 2)
		p.respond(future{req: entriesAfter(2, 2, 2, 0), err: errInjected})
		advance(lease - 1)
		if s.State() != raft.Leader {
			t.Error("b stepped down one lease after the last real contact")
		}
	})
}

// A rejection should unblock the sender of a pipeline. Raft stops reading responses without closing the pipeline, and
// its network transport then blocks the sender without a timeout.
func TestDefectPipelineBlocksAfterRejection(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		p := s.leadWithPipeline()
		p.respond(future{req: entriesAfter(2, 2, 2, 0)})
		p.respond(future{req: entriesAfter(2, 2, 2, 0)})
		if len(p.responses) == 0 {
			t.Error("raft reads the responses after a rejection")
		}

		transport, _ := newNetworkTransport(t)
		network, err := transport.AppendEntriesPipeline("b", "b:1")
		must(t, err)
		defer network.Close()
		sent := make(chan error, 2)
		for range cap(sent) {
			go func() {
				_, err := network.AppendEntries(entries(2, 1), new(raft.AppendEntriesResponse))
				sent <- err
			}()
			rpc := <-transport.Consumer()
			rpc.Respond(new(raft.AppendEntriesResponse), nil)
			synctest.Wait()
		}
		advance(10 * timeout)
		if len(sent) == cap(sent) {
			t.Error("an unread response does not block the sender")
		}
	})
}

// Replication should resume as soon as a follower acknowledges a heartbeat.
func TestDefectBackoffIgnoresHeartbeats(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		var attempts record[time.Time]
		s.peers.appends.set(func(to raft.ServerID, _ *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
			if to == "a" {
				attempts.add(time.Now())
			}
			return errInjected
		})
		advance(25 * time.Second)
		at := attempts.take()
		if pause := at[len(at)-1].Sub(at[len(at)-2]); pause < 10*time.Second {
			t.Errorf("raft paused for only %v", pause)
		}
	})
}

// A shutdown should end a pending leadership transfer, instead of retrying its appends without a backoff.
func TestDefectTransferSpinsDuringShutdown(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.peers.appends.each(fail)
		s.propose()
		s.LeadershipTransferToServer("a", "a:1")
		synctest.Wait()
		s.stall("CurrentTerm") // keeps the main loop from noticing the shutdown
		s.send(heartbeat("c", 3))
		const limit = 100
		var attempts atomic.Int64
		s.peers.appends.each(func() error {
			if attempts.Add(1) < limit {
				return errInjected
			}
			return nil
		})
		s.Shutdown()
		synctest.Wait()
		if attempts.Load() < limit {
			t.Errorf("raft paused after %d attempts", attempts.Load())
		}
	})
}

// A follower should give up a snapshot whose sender has gone silent, and take part in elections again.
func TestDefectSilentSnapshotBlocksMainLoop(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		transport, _ := newNetworkTransport(t)
		data, sender := io.Pipe()
		defer sender.Close()
		req := snapshot(2, 5)
		req.Size = 1 << 20
		go func() { _ = transport.InstallSnapshot("b", "b:1", req, new(raft.InstallSnapshotResponse), data) }()
		s.peers.requests <- <-transport.Consumer()
		advance(time.Minute)
		if s.State() != raft.Follower {
			t.Error("b gave up the snapshot")
		}
	})
}

// Closing the network transport should close the connections that it has accepted.
func TestDefectCloseLeavesConnectionsOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport, stream := newNetworkTransport(t)
		conn, err := stream.Dial("b:1", 0)
		must(t, err)
		synctest.Wait()
		must(t, transport.Close())
		must(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection was closed: %v", err)
		}
	})
}

// A configuration that the log refused should not become active.
func TestDefectRefusedConfigurationStaysActive(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		s.onDisk("store", fail)
		if err := s.RemoveServer("c", 0, 0).Error(); !errors.Is(err, errInjected) {
			t.Fatalf("got %v, want the log's error", err)
		}
		s.disk.hook.Store(nil)
		s.mustAccept(entriesAfter(2, 2, 3, 1))
		if len(s.servers()) != 2 {
			t.Errorf("b has the servers %v", s.servers())
		}
	})
}

// After a snapshot has replaced a longer, monotonic log, the follower should accept the entry that follows the snapshot.
func TestDefectSnapshotKeepsEndOfRemovedLog(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.mustAccept(entries(2, 8))
		s.mustAccept(snapshot(3, 5))
		if s.accepts(entriesAfter(5, 3, 3, 1)) || s.LastIndex() != 9 {
			t.Errorf("b has forgotten the removed entries: its log ends at %d", s.LastIndex())
		}
	})
}

// A follower should reject a snapshot that lacks entries which it has applied.
func TestDefectOlderSnapshotRemovesCommittedEntries(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		req := entries(2, 8)
		req.LeaderCommitIndex = 9
		s.mustAccept(req)
		s.mustAccept(snapshot(2, 5))
		if s.AppliedIndex() != 5 || s.disk.GetLog(9, new(raft.Log)) == nil {
			t.Errorf("b has kept its entries, and applied %d", s.AppliedIndex())
		}
	})
}

// A start should remove a monotonic log that ends before the snapshot, instead of appending to it with a gap.
func TestDefectStartKeepsOutdatedLog(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.onDisk("delete", fail) // leaves the same files as a crash before the removal
		s.mustAccept(snapshot(2, 5))
		s.stop()
		s.disk.hook.Store(nil)
		s.disk.writes.take()
		s.start()
		s.send(entriesAfter(5, 2, 2, 1))
		expect(t, "writes to a log that ends at entry 1", &s.disk.writes, "CurrentTerm=2", "store 6-6")
	})
}

// A committed entry that cannot be read should stop raft with an error, not the process with a panic.
func TestDefectUnreadableEntryPanics(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.onDisk("read 2", fail)
		req := entries(2, 1)
		req.LeaderCommitIndex = 2
		defer func() {
			if err, _ := recover().(error); !errors.Is(err, errInjected) {
				t.Error("raft did not panic with the log's error")
			}
		}()
		// The handler runs the same code as the main loop, but in this goroutine, where the panic can be recovered.
		s.peers.fastPath(raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)})
	})
}

// A leader should back off when it cannot read an entry for a follower.
func TestDefectUnreadableEntryIsRetriedWithoutBackoff(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		var reads atomic.Int64
		s.onDisk("read 3", func() error {
			reads.Add(1)
			return errInjected
		})
		const commands = 20
		for range commands {
			s.propose()
		}
		if reads.Load() < commands {
			t.Errorf("raft paused after %d reads", reads.Load())
		}
	})
}

// A shutdown should fail the futures in the apply queue.
func TestDefectShutdownAbandonsQueuedFutures(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		release := s.stall("CurrentTerm")
		s.send(heartbeat("a", 3))
		queued := s.propose()
		stopped := s.Shutdown()
		release()
		must(t, stopped.Error())

		// Error would block forever, so the future gets a channel that ends the wait after a minute.
		field := reflect.ValueOf(queued).Elem().FieldByName("ShutdownCh")
		if !field.IsNil() {
			t.Fatal("the future watches the shutdown")
		}
		expired := make(chan struct{})
		field.Set(reflect.ValueOf(expired))
		time.AfterFunc(time.Minute, func() { close(expired) })
		start := time.Now()
		err := queued.Error()
		if time.Since(start) < time.Minute {
			t.Errorf("raft completed the future: %v", err)
		}
	})
}
