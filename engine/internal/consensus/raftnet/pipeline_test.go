// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// appendOf returns a request with count entries of size bytes that follow entry prev.
func appendOf(prev uint64, count, size int) *raft.AppendEntriesRequest {
	req := &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("a"), Term: term, PrevLogEntry: prev, PrevLogTerm: term}
	data := make([]byte, size)
	for i := range uint64(count) {
		req.Entries = append(req.Entries, &raft.Log{Index: prev + i + 1, Term: term, Data: data})
	}
	return req
}

// piped is an appendee with an open pipeline to itself. The test plays raft on both ends.
type piped struct {
	*appendee
	t       *testing.T
	pipe    raft.AppendPipeline
	commit  atomic.Uint64
	deposed atomic.Bool
}

func withPipeline(t *testing.T, story func(*testing.T, *piped)) {
	t.Helper()
	withAppendee(t, func(t *testing.T, a *appendee) {
		if _, err := a.AppendEntriesPipeline("b", "b"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Fatalf("a pipeline without a connection: %v", err)
		}
		a.arrives(t, 1)
		a.term.Store(term)
		p := &piped{appendee: a, t: t}
		a.state = &leaderState{commit: p.commit.Load}
		a.replicates = func(raft.ServerID, uint64) bool { return !p.deposed.Load() }
		var err error
		if p.pipe, err = a.AppendEntriesPipeline("b", "b"); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = p.pipe.Close() }()
		story(t, p)
	})
}

func (p *piped) write(reqs ...*raft.AppendEntriesRequest) {
	p.t.Helper()
	for _, req := range reqs {
		if _, err := p.pipe.AppendEntries(req, nil); err != nil {
			p.t.Fatal(err)
		}
		synctest.Wait()
	}
}

// accept checks that the follower's raft receives the entries after prev up to last, and responds with a success.
func (p *piped) accept(prev, last uint64) *raft.AppendEntriesRequest {
	p.t.Helper()
	rpc, _ := p.next()
	if rpc == nil {
		p.t.Fatalf("the follower did not receive entry %d", last)
	}
	req := rpc.Command.(*raft.AppendEntriesRequest)
	if req.PrevLogEntry != prev || endOf(req).Index != last {
		p.t.Fatalf("the follower received (%d, %d], want (%d, %d]", req.PrevLogEntry, endOf(req).Index, prev, last)
	}
	rpc.Respond(&raft.AppendEntriesResponse{Term: term, Success: true}, nil)
	return req
}

// response returns what the leader's raft receives by now, or nil.
func (p *piped) response() raft.AppendFuture {
	synctest.Wait()
	select {
	case f := <-p.pipe.Consumer():
		return f
	default:
		return nil
	}
}

// flood sends requests of size bytes until one fails. It returns their number, and the channel that receives the error.
func (p *piped) flood(size int) (*atomic.Uint64, <-chan error) {
	sent, failed := new(atomic.Uint64), make(chan error, 1)
	go func() {
		for ; ; sent.Add(1) {
			if _, err := p.pipe.AppendEntries(appendOf(sent.Load(), 1, size), nil); err != nil {
				failed <- err
				return
			}
		}
	}()
	synctest.Wait()
	return sent, failed
}

// Appends that wait on the follower share one write if they continue each other. Each is acknowledged after that write.
func TestPipelineMergesAppends(t *testing.T) {
	withPipeline(t, func(t *testing.T, p *piped) {
		p.write(appendOf(0, 1, 1), appendOf(1, 2, 1), appendOf(3, 0, 0), appendOf(3, 1, 1), appendOf(9, 1, 1))
		for _, step := range []struct {
			prev uint64
			ends []uint64
		}{{0, []uint64{1}}, {1, []uint64{3, 3, 4}}, {9, []uint64{10}}} {
			if f := p.response(); f != nil {
				t.Fatalf("entry %v was acknowledged before it was written", endOf(f.Request()))
			}
			p.accept(step.prev, step.ends[len(step.ends)-1])
			for _, end := range step.ends {
				if f := p.response(); f == nil || !f.Response().Success || endOf(f.Request()).Index != end {
					t.Fatalf("no acknowledgement up to entry %d: %+v", end, f)
				}
			}
		}
	})
}

func TestContinues(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*raft.AppendEntriesRequest)
		want   bool
	}{
		"the next entries":      {func(*raft.AppendEntriesRequest) {}, true},
		"a gap":                 {func(r *raft.AppendEntriesRequest) { r.PrevLogEntry++ }, false},
		"an overlap":            {func(r *raft.AppendEntriesRequest) { r.PrevLogEntry-- }, false},
		"another previous term": {func(r *raft.AppendEntriesRequest) { r.PrevLogTerm-- }, false},
		"another term":          {func(r *raft.AppendEntriesRequest) { r.Term++ }, false},
		"too many entries":      {func(r *raft.AppendEntriesRequest) { *r = *appendOf(3, maxEntries, 0) }, false},
	} {
		more := appendOf(3, 1, 1)
		if tc.change(more); continues(appendOf(1, 2, 1), more) != tc.want {
			t.Errorf("%s: want %t", name, tc.want)
		}
	}
}

func TestPipelineWindow(t *testing.T) {
	for size, want := range map[int]uint64{1: windowAppends, 1 << 20: windowBytes >> 20} {
		withPipeline(t, func(t *testing.T, p *piped) {
			sent, _ := p.flood(size)
			if sent.Load() != want {
				t.Errorf("%d requests of %d bytes are in flight, want %d", sent.Load(), size, want)
			}
		})
	}
}

// Whatever stops a pipeline also unblocks its sender. Raft receives a rejection, and never an error.
func TestPipelineFailures(t *testing.T) {
	for name, tc := range map[string]struct {
		fail      func(*raft.RPC)
		responses int
	}{
		"rejection":   {func(rpc *raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: term}, nil) }, 1},
		"newer term":  {func(rpc *raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: term + 1, Success: true}, nil) }, 1},
		"error":       {func(rpc *raft.RPC) { rpc.Respond(nil, raft.ErrUnsupportedProtocol) }, 0},
		"no response": {func(*raft.RPC) { time.Sleep(raftTimeout) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withPipeline(t, func(t *testing.T, p *piped) {
				before := p.Ack("b")
				_, failed := p.flood(1)
				rpc, _ := p.next()
				tc.fail(rpc)
				responses := 0
				for p.response() != nil {
					responses++
				}
				if responses != tc.responses || len(failed) == 0 || p.Ack("b") != before {
					t.Errorf("%d responses, want %d; sender unblocked: %t; acknowledged: %+v", responses, tc.responses, len(failed) > 0, p.Ack("b"))
				}
			})
		})
	}
}

// Rules 15 and 18 of the failover log: raft sees no pipelined acknowledgement before a majority has the entry on disk.
func TestPipelineHoldsAcknowledgements(t *testing.T) {
	withPipeline(t, func(t *testing.T, p *piped) {
		l := newLeaderLog(t, "a", "b", "c")
		defer l.close(t)
		p.ahead = l.AheadLog
		l.disk.Hang(vfstest.Match{Kind: vfstest.Disk}, vfstest.Before)
		req := appendOf(0, 1, 1)
		if err := l.StoreAhead(req.Entries); err != nil {
			t.Fatal(err)
		}
		p.write(req)
		p.accept(0, 1)
		if p.response() != nil {
			t.Fatal("raft would commit an entry that only one disk has")
		}
		if l.disk.Release(); p.response() == nil {
			t.Error("the acknowledgement is still held")
		}
	})
}

// The lease counts from when a request was sent, however long it waited on the follower.
func TestPipelineExtendsLease(t *testing.T) {
	withPipeline(t, func(t *testing.T, p *piped) {
		time.Sleep(time.Second)
		sent := time.Now()
		p.write(appendOf(0, 1, 1))
		time.Sleep(time.Second)
		p.accept(0, 1)
		p.response()
		if ack := p.Ack("b"); !ack.Sent.Equal(sent) || ack.Last != 1 || p.Acknowledged("b") != (position{Term: term, Index: 1}) {
			t.Errorf("acknowledged %+v and %v, for entry 1 sent at %v", ack, p.Acknowledged("b"), sent)
		}
	})
}

func TestAnnounce(t *testing.T) {
	for name, tc := range map[string]struct {
		reported, commit uint64 // the commit index in the append of entries 1 to 5, and the commit index afterwards
		deposed, want    bool
	}{
		"a new commit":                   {commit: 5, want: true},
		"an older entry":                 {reported: 1, commit: 3, want: true},
		"already reported":               {reported: 3, commit: 3},
		"an entry that was not sent yet": {commit: 6},
		"deposed":                        {commit: 5, deposed: true},
	} {
		t.Run(name, func(t *testing.T) {
			withPipeline(t, func(t *testing.T, p *piped) {
				req := appendOf(0, 5, 1)
				req.LeaderCommitIndex = tc.reported
				p.write(req)
				p.accept(0, 5)
				p.response()
				p.commit.Store(tc.commit)
				p.deposed.Store(tc.deposed)
				p.Committed()
				time.Sleep(announceAfter)
				if !tc.want {
					if rpc, _ := p.next(); rpc != nil {
						t.Errorf("the follower received %+v", rpc.Command)
					}
				} else if got := p.accept(5, 5).LeaderCommitIndex; got != tc.commit {
					t.Errorf("announced commit %d", got)
				}
			})
		})
	}
}

// committedPipeline has committed four of its five entries, and has half of announceAfter left to report that.
func committedPipeline(t *testing.T, story func(*testing.T, *piped)) {
	t.Helper()
	withPipeline(t, func(t *testing.T, p *piped) {
		p.write(appendOf(0, 5, 1))
		p.accept(0, 5)
		p.response()
		p.commit.Store(4)
		p.Committed()
		time.Sleep(announceAfter / 2)
		story(t, p)
	})
}

// Steady writes leave no timer that wakes a goroutine. The test fails if send does not call reported.
func TestAppendCancelsAnnouncement(t *testing.T) {
	committedPipeline(t, func(t *testing.T, p *piped) {
		req := appendOf(5, 1, 1)
		req.LeaderCommitIndex = 4
		p.write(req)
		if p.pipe.(*pipeline).unreported.timer.Stop() {
			t.Error("the timer runs although the commit was reported")
		}
	})
}

// A later commit does not postpone an announcement, and an append that reports only the earlier one does not cancel it.
func TestAnnouncementOfSeveralCommits(t *testing.T) {
	committedPipeline(t, func(t *testing.T, p *piped) {
		p.commit.Store(5)
		p.Committed()
		req := appendOf(5, 1, 1)
		req.LeaderCommitIndex = 4
		p.write(req)
		p.accept(5, 6)
		p.response()
		time.Sleep(announceAfter / 2)
		if got := p.accept(6, 6).LeaderCommitIndex; got != 5 {
			t.Errorf("announced commit %d, want 5", got)
		}
	})
}
