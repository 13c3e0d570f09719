// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// A leaderLog is a leader's log on an in-memory disk. It must be used in a synctest bubble.
type leaderLog struct {
	*AheadLog
	disk *vfstest.Stall
}

// term is the leader's term.
const term = 7

func newLeaderLog(t *testing.T, voters ...raft.ServerID) *leaderLog {
	t.Helper()
	disk := vfstest.NewStall(vfstest.NewMem("/log/wal"))
	log, err := failover.Open(context.Background(), failover.Config{
		FS: disk, Dir: "/log", Store: "s", Partition: "p",
		Open: func() (failover.Store, error) { return vfstest.OpenWAL(disk, "/log/wal", 8<<20) },
	})
	if err != nil {
		t.Fatal(err)
	}
	l := &leaderLog{NewAheadLog(log, "a", nil), disk}
	l.vote(voters...)
	return l
}

// vote sets the voters, as StoreLogs does on the first append of a term and after a configuration change.
func (l *leaderLog) vote(voters ...raft.ServerID) {
	var servers []raft.Server
	for _, id := range voters {
		servers = append(servers, raft.Server{ID: id, Suffrage: raft.Voter})
	}
	l.gate.setVoters(term, l.self, append(servers, raft.Server{ID: "reader", Suffrage: raft.Nonvoter}))
}

func (l *leaderLog) close(t *testing.T) {
	t.Helper()
	l.disk.Release()
	if err := l.Close(context.Background()); err != nil {
		t.Error(err)
	}
}

// Rules 15 to 17 of the failover log define when a follower's acknowledgement may reach raft. Here the leader's disk
// hangs while acknowledgements arrive one at a time.
//
// The test fails if acknowledgements are not held, if the majority counts the leader or non-voters, or if the voters
// stay known during a configuration change.
func TestAcksAreHeld(t *testing.T) {
	three, five := []raft.ServerID{"a", "b", "c"}, []raft.ServerID{"a", "b", "c", "d", "e"}
	for name, tc := range map[string]struct {
		voters  []raft.ServerID
		answers []raft.ServerID // servers that acknowledge the newest entry, in order
		older   bool            // the first acknowledgement is for the previous entry instead
		changes bool            // the configuration changes meanwhile
		heard   int             // acknowledgements that reach raft before the disk recovers
	}{
		"one of three":                      {voters: three, answers: []raft.ServerID{"b"}},
		"all others of three":               {voters: three, answers: []raft.ServerID{"b", "c"}, heard: 2},
		"one twice":                         {voters: three, answers: []raft.ServerID{"b", "b"}},
		"one and one that does not vote":    {voters: three, answers: []raft.ServerID{"b", "reader"}},
		"one is behind":                     {voters: three, answers: []raft.ServerID{"b", "c"}, older: true, heard: 1},
		"all others of two":                 {voters: three[:2], answers: []raft.ServerID{"b"}},
		"two of five":                       {voters: five, answers: []raft.ServerID{"b", "c"}},
		"three of five":                     {voters: five, answers: []raft.ServerID{"b", "c", "d"}, heard: 3},
		"while the servers change":          {voters: three, answers: []raft.ServerID{"b", "c"}, changes: true},
		"the leader does not vote any more": {voters: []raft.ServerID{"b"}, answers: []raft.ServerID{"b"}, heard: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLeaderLog(t, tc.voters...)
				defer l.close(t)
				l.disk.Hang(vfstest.Match{Kind: vfstest.Disk}, vfstest.Before)
				for i := range uint64(2) {
					if err := l.StoreAhead([]*raft.Log{{Index: i + 1, Term: term, Data: []byte("x")}}); err != nil {
						t.Fatal(err)
					}
				}
				if tc.changes {
					l.gate.resetVoters()
				}
				heard := make(chan error, len(tc.answers))
				for i, id := range tc.answers {
					index := uint64(2)
					if tc.older && i == 0 {
						index = 1
					}
					go func() { heard <- l.awaitRelease(id, term, index) }()
					synctest.Wait()
				}
				synctest.Sleep(time.Second)
				if len(heard) != tc.heard {
					t.Errorf("raft received %d of %d acknowledgements, want %d", len(heard), len(tc.answers), tc.heard)
				}
				l.disk.Release()
				for range tc.answers {
					if err := <-heard; err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// Closing the transport fails a held acknowledgement, even while the disk hangs.
func TestCloseFailsHeldAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLog(t, "a", "b")
		defer l.close(t)
		l.disk.Hang(vfstest.Match{Kind: vfstest.Disk}, vfstest.Before)
		if err := l.StoreAhead([]*raft.Log{{Index: 1, Term: term}}); err != nil {
			t.Fatal(err)
		}
		heard := make(chan error, 1)
		go func() { heard <- l.awaitRelease("b", term, 1) }()
		synctest.Wait()
		l.gate.close()
		if err := <-heard; err == nil {
			t.Error("a held acknowledgement was released to raft by close")
		}
	})
}

// Rule 16: a leader's append returns before it is durable, unless raft would act on the entry without an
// acknowledgement: for a configuration change, and on the only voter. A follower always waits for its disk.
//
// The test fails if any of these three conditions is removed.
func TestWhoAppendsAhead(t *testing.T) {
	for name, tc := range map[string]struct {
		servers int
		entry   raft.LogType
		ahead   bool
	}{
		"command":       {3, raft.LogCommand, true},
		"configuration": {3, raft.LogConfiguration, false},
		"alone":         {1, raft.LogCommand, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newRafts(t, tc.servers)
				defer c.close()
				leader := c.leader()
				for id, l := range c.logs {
					last, _ := l.LastIndex()
					l.disk.Hang(vfstest.Match{Kind: vfstest.Disk}, vfstest.Before)
					stored := make(chan error, 1) // receives the append's result
					go func() {
						stored <- l.StoreLog(&raft.Log{Index: last + 1, Term: c.rafts[id].CurrentTerm(), Type: tc.entry})
					}()
					synctest.Wait()
					if ahead := len(stored) > 0; ahead != (tc.ahead && id == leader) {
						t.Errorf("%s (leader: %v) appended ahead of its disk: %v", id, id == leader, ahead)
					}
					l.disk.Release()
					if err := <-stored; err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// rafts is a cluster of bare raft instances, each with a leaderLog.
type rafts struct {
	rafts map[raft.ServerID]*raft.Raft
	logs  map[raft.ServerID]*leaderLog
	t     *testing.T
}

func newRafts(t *testing.T, n int) *rafts {
	t.Helper()
	c := &rafts{map[raft.ServerID]*raft.Raft{}, map[raft.ServerID]*leaderLog{}, t}
	var servers []raft.Server
	var nets []*raft.InmemTransport
	for i := range n {
		addr, net := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprint("s", i)))
		for _, o := range nets {
			o.Connect(addr, net)
			net.Connect(o.LocalAddr(), o)
		}
		nets = append(nets, net)
		servers = append(servers, raft.Server{ID: raft.ServerID(addr), Address: addr})
	}
	for i, s := range servers {
		l := newLeaderLog(t)
		l.self, l.running = s.ID, func() *raft.Raft { return c.rafts[s.ID] }
		conf := raft.DefaultConfig()
		conf.LocalID, conf.LogOutput = s.ID, t.Output()
		snaps := raft.NewInmemSnapshotStore()
		if err := raft.BootstrapCluster(conf, l.Log, l.Log, snaps, nets[i], raft.Configuration{Servers: servers}); err != nil {
			t.Fatal(err)
		}
		c.logs[s.ID] = l
		r, err := raft.NewRaft(conf, &raft.MockFSM{}, l.Log, l.Log, snaps, nets[i])
		if err != nil {
			t.Fatal(err)
		}
		c.rafts[s.ID] = r
	}
	return c
}

// leader waits until all servers follow the same leader, and returns it.
func (c *rafts) leader() raft.ServerID {
	for range 1000 {
		synctest.Sleep(100 * time.Millisecond)
		followed := map[raft.ServerID]int{}
		for _, r := range c.rafts {
			_, id := r.LeaderWithID()
			followed[id]++
			if id != "" && followed[id] == len(c.rafts) {
				return id
			}
		}
	}
	c.t.Fatal("no leader was elected")
	return ""
}

func (c *rafts) close() {
	for id, r := range c.rafts {
		if err := r.Shutdown().Error(); err != nil {
			c.t.Error(err)
		}
		c.logs[id].close(c.t)
	}
}
