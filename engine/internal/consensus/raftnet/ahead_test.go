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

// A leaderLog is a leader's log over a disk in memory, in a synctest bubble.
type leaderLog struct {
	*AheadLog
	disk *vfstest.Stall
}

// term is the leader's.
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

// vote says who votes, as StoreLogs does with the first append of a term, and the first after a change of servers.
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

// Rules 15 to 17 of the failover log: when a follower's answer reaches raft. The leader's disk hangs, and answers come, one
// after the other.
//
// Seen to fail with answers that are not held, with a majority that the leader itself is counted in, with one
// that nonvoters are counted in, and with voters that stay known while the servers change.
func TestAnswersAreHeld(t *testing.T) {
	three, five := []raft.ServerID{"a", "b", "c"}, []raft.ServerID{"a", "b", "c", "d", "e"}
	for name, tc := range map[string]struct {
		voters  []raft.ServerID
		answers []raft.ServerID // for the newest entry, but for those in older
		older   bool            // the first answer is for the entry before
		changes bool            // the servers do, meanwhile
		heard   int             // answers that raft hears before the disk is back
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
				time.Sleep(time.Second)
				synctest.Wait()
				if len(heard) != tc.heard {
					t.Errorf("raft heard %d of %d answers, want %d", len(heard), len(tc.answers), tc.heard)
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
func TestHeldAnswersEnd(t *testing.T) {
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
			t.Error("raft hears that a majority has the entry")
		}
	})
}

// Rule 16: a leader appends ahead of its disk, but where raft would believe in the entry without an answer: a change of
// the servers, and a server that votes alone. A follower never does.
//
// Seen to fail with each of the three.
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
					stored := make(chan error, 1) // one, by the append
					go func() {
						stored <- l.StoreLog(&raft.Log{Index: last + 1, Term: c.rafts[id].CurrentTerm(), Type: tc.entry})
					}()
					synctest.Wait()
					if ahead := len(stored) > 0; ahead != (tc.ahead && id == leader) {
						t.Errorf("%s, which leads: %v, appended ahead of its disk: %v", id, id == leader, ahead)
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

// rafts is a cluster of raft alone, over logs that its leader is ahead of.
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

// leader waits until there is one that everybody follows.
func (c *rafts) leader() raft.ServerID {
	for range 1000 {
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		followed := map[raft.ServerID]int{}
		for _, r := range c.rafts {
			_, id := r.LeaderWithID()
			followed[id]++
			if id != "" && followed[id] == len(c.rafts) {
				return id
			}
		}
	}
	c.t.Fatal("nobody leads")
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
