// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A watched is server b with a real raft, in a bubble. The test plays its leader a and the voter c.
type watched struct {
	*Transport
	t      *testing.T
	others *raft.NetworkTransport
}

func newWatched(t *testing.T, heartbeatTimeout time.Duration) *watched {
	t.Helper()
	own, others := raftnettest.NewPipes("b"), raftnettest.NewPipes("a")
	own.To, others.To = others, own
	log, handle := hclog.NewNullLogger(), new(Handle)
	w := &watched{t: t, others: raft.NewNetworkTransportWithLogger(others, raftPool, time.Minute, log)}
	w.Transport = New(Options{
		Self: peernet.Peer{ID: "b", Addr: "b"}, Raft: handle, Stream: own, LeaseTime: heartbeatTimeout / 2, Stalled: func() bool { return false }, OnLeader: func() {}, Logger: log,
	})
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = "b", log, heartbeatTimeout, heartbeatTimeout, heartbeatTimeout/2
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	servers := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}
	if err := raft.BootstrapCluster(c, store, store, snapshots, w, raft.Configuration{Servers: servers}); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(c, new(raft.MockFSM), store, store, snapshots, w)
	if err != nil {
		t.Fatal(err)
	}
	handle.Store(r)
	w.wg.Go(func() { w.WatchLeader(w.ctx.Done(), func() {}) })
	t.Cleanup(func() {
		stopped := r.Shutdown()
		_, _ = w.Close(), w.others.Close()
		w.CloseStreams()
		w.others.CloseStreams()
		if err := stopped.Error(); err != nil {
			t.Error(err)
		}
	})
	return w
}

// follow sends heartbeats for a while. A lease of 0 is not stated.
func (w *watched) follow(term uint64, lease time.Duration) {
	w.t.Helper()
	req := &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("a"), Term: term}
	if lease > 0 {
		req = statement{lease: lease}.addTo(req)
	}
	for range 100 {
		time.Sleep(13 * time.Millisecond)
		var resp raft.AppendEntriesResponse
		if err := w.others.AppendEntries("b", "b", req, &resp); err != nil || !resp.Success {
			w.t.Fatalf("heartbeat: %+v, %v", resp, err)
		}
	}
}

// campaign waits for b's first pre-vote request, and returns how long that took.
func (w *watched) campaign() time.Duration {
	start := time.Now()
	rpc := <-w.others.Consumer()
	rpc.Respond(&raft.RequestPreVoteResponse{}, nil)
	return time.Since(start)
}

func TestCampaignAfterSilence(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		timeout, lease   time.Duration // the follower's heartbeat timeout, and the leader's lease
		earliest, latest time.Duration
	}{
		"equal multipliers":                           {time.Second, 500 * ms, 600 * ms, 600 * ms},
		"the follower has the higher multiplier":      {3 * time.Second, 500 * ms, 1800 * ms, 1800 * ms},
		"the leader has the higher multiplier":        {time.Second, time.Second, time.Second, 3 * time.Second},
		"a leader that states no lease":               {time.Second, 0, time.Second, 3 * time.Second},
		"raft's timeout is shorter than a read lease": {100 * ms, 500 * ms, 600 * ms, 800 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWatched(t, tc.timeout)
				w.follow(2, 500*ms) // the lease of an earlier leader must not count
				w.follow(3, tc.lease)
				w.others.CloseStreams() // nor must closed connections
				if took := w.campaign(); took < tc.earliest || took > tc.latest {
					t.Errorf("campaign after %v, want %v to %v", took, tc.earliest, tc.latest)
				}
				time.Sleep(tc.timeout)
				if got := w.raft.Load().ReloadableConfig().HeartbeatTimeout; got != tc.timeout {
					t.Errorf("the heartbeat timeout stays at %v", got)
				}
			})
		})
	}
}

func TestNoVoteDuringLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t, 100*time.Millisecond)
		w.follow(2, 500*time.Millisecond)
		vote := func() bool {
			var resp raft.RequestVoteResponse
			err := w.others.RequestVote("b", "b", &raft.RequestVoteRequest{RPCHeader: raftnettest.Header("c"), Term: 3, LastLogTerm: 2, LastLogIndex: 9}, &resp)
			return err == nil && resp.Granted
		}
		time.Sleep(599 * time.Millisecond)
		if vote() {
			t.Fatal("b voted before the lease and its margin had passed")
		}
		time.Sleep(time.Millisecond)
		if !vote() {
			t.Error("b did not vote after the lease")
		}
	})
}

func TestPreVoteWaitsForSilence(t *testing.T) {
	for name, leaderReturns := range map[string]bool{"the leader stays silent": false, "the leader returns": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWatched(t, time.Second)
				w.follow(2, 500*time.Millisecond)
				time.Sleep(400 * time.Millisecond)
				granted := make(chan bool, 1)
				go func() {
					var resp raft.RequestPreVoteResponse
					err := w.others.RequestPreVote("b", "b", &raft.RequestPreVoteRequest{RPCHeader: raftnettest.Header("c"), Term: 3, LastLogTerm: 2, LastLogIndex: 9}, &resp)
					granted <- err == nil && resp.Granted
				}()
				if leaderReturns {
					w.follow(2, 500*time.Millisecond)
				}
				if got := <-granted; got == leaderReturns {
					t.Errorf("granted = %v", got)
				}
			})
		})
	}
}

func TestSilenceCountsRunningTime(t *testing.T) {
	const step = 100 * time.Millisecond
	type check struct{ at, heard int } // in ms
	for name, tc := range map[string]struct {
		checks []check
		want   time.Duration
	}{
		"running":                  {[]check{{100, 0}, {200, 0}, {310, 0}}, 310 * time.Millisecond},
		"the leader is heard":      {[]check{{100, 0}, {200, 170}, {300, 170}}, 130 * time.Millisecond},
		"paused":                   {[]check{{100, 0}, {2000, 0}, {2100, 0}}, 200 * time.Millisecond},
		"heard just before a stop": {[]check{{100, 0}, {200, 0}, {2000, 210}}, 0},
	} {
		start := time.Now()
		at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
		s := silence{checked: start}
		for _, c := range tc.checks {
			s.advance(at(c.at), at(c.heard), step, step/2)
		}
		if s.duration != tc.want {
			t.Errorf("%s: %v of silence, want %v", name, s.duration, tc.want)
		}
	}
}

func TestWatchInterval(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		lease, sinceContact time.Duration
		leads               bool
		want                time.Duration
	}{
		"a leader":            {500 * ms, time.Hour, true, 250 * ms},
		"a recent heartbeat":  {500 * ms, 150 * ms, false, 250 * ms},
		"a late heartbeat":    {500 * ms, 151 * ms, false, 100 * ms},
		"a higher multiplier": {2500 * ms, 700 * ms, false, 1250 * ms},
	} {
		if got := watchInterval(tc.lease, tc.sinceContact, tc.leads); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

func TestBallot(t *testing.T) {
	short, long := position{Term: 2, Index: 5}, position{Term: 2, Index: 6}
	b, c, d := candidate{"b", short}, candidate{"c", short}, candidate{"d", long}
	var votes ballot
	round := time.Now()
	for _, step := range []struct {
		what       string
		candidate  candidate
		mayReplace bool
		want       bool
	}{
		{"the first candidate", c, false, true},
		{"the same again", c, false, true},
		{"this server after another", b, false, false},
		{"a lower ID", b, true, true},
		{"a higher ID", c, true, false},
		{"a longer log", d, true, true},
		{"a lower ID with a shorter log", b, true, false},
	} {
		if got := votes.support(round, step.candidate, step.mayReplace); got != step.want {
			t.Errorf("%s: supported = %v", step.what, got)
		}
	}
	if votes.withdraw(d); !votes.support(round, b, false) {
		t.Error("a candidate that has withdrawn blocks another")
	}
	if !votes.support(round.Add(time.Second), c, false) {
		t.Error("a candidate of an earlier round blocks another")
	}
}

func FuzzStatedLease(f *testing.F) {
	f.Add([]byte("10.0.0.1:8300"))
	f.Add([]byte(statementPrefix + "\x01"))
	f.Add([]byte(statementPrefix + "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Fuzz(func(t *testing.T, field []byte) {
		if lease := statementOf(&raft.AppendEntriesRequest{Leader: field}).lease; lease < 0 || 2*withMargin(lease) < lease { //nolint:staticcheck // see statementPrefix
			t.Errorf("lease %v", lease)
		}
	})
}
