// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// onDisk returns a fault that applies a disabling condition to a server's disks.
func (w *world) onDisk(server string, begin func(s *server, ds *disks) func()) func() func() {
	return func() func() {
		s := w.byName[server]
		return s.addCondition(disables, func(ds *disks) func() { return begin(s, ds) })
	}
}

// loseUnsyncedLeaderEntries isolates all servers except leader and follower, and hangs both of the leader's disks, so that new entries
// reach only the follower's disk. When the fault ends, the leader loses power and its unsynced entries, and restarts
// while the follower is isolated. Any of those entries that was acknowledged would then be lost.
func (w *world) loseUnsyncedLeaderEntries(leader, follower string) (end func()) {
	var back []func()
	for _, s := range w.members() {
		if s.name != leader && s.name != follower {
			back = append(back, w.isolate(s.name))
		}
	}
	thaw := w.onDisk(leader, func(s *server, ds *disks) func() {
		return both(ds.hang(s.dataDir(), vfstest.Before), ds.hang(s.sideDir(), vfstest.Before))
	})()
	return func() {
		start := down([]*server{w.byName[leader]}, powerCut(vfstest.LoseAll()))
		thaw()
		away := w.isolate(follower)
		for _, f := range back {
			f()
		}
		start()
		time.Sleep(10 * time.Second) // lets the others elect a leader and accept writes
		away()
	}
}

func both(a, b func()) func() { return func() { a(); b() } }

// onEach starts a fault on several servers.
func onEach[S any](servers []S, begin func(S) (end func())) (end func()) {
	end = func() {}
	for _, s := range servers {
		end = both(end, begin(s))
	}
	return end
}

func moment(rnd *rand.Rand) vfstest.Moment { return vfstest.Moment(rnd.IntN(2)) }

func policy(rnd *rand.Rand) vfstest.Policy {
	switch rnd.IntN(4) {
	case 0:
		return vfstest.LoseAll()
	case 1:
		return vfstest.KeepAll()
	}
	return vfstest.Tear(rnd.Uint64())
}

// down keeps servers down until the fault ends.
func down(servers []*server, kill func(*server)) func() {
	for _, s := range servers {
		s.addDownFaults(1)
	}
	for _, s := range servers {
		kill(s)
	}
	return func() {
		for _, s := range servers {
			s.addDownFaults(-1)
		}
	}
}

// kinds returns the kinds of faults that are available in virtual time.
func (w *world) kinds() []kind {
	return slices.Concat(w.diskKinds(slows, stalls, disables), w.hungReadKinds(), w.lossKinds(), w.leaderKinds(), []kind{
		{"network cut", 4, func(rnd *rand.Rand, a, b string) func() func() {
			return w.cut(rnd, virtual.Way{From: a, To: b}, virtual.Way{From: b, To: a})
		}},
		{"network cut one way", 3, func(rnd *rand.Rand, a, b string) func() func() {
			return w.cut(rnd, virtual.Way{From: a, To: b})
		}},
		{"server cut off", 4, func(_ *rand.Rand, a, _ string) func() func() {
			return func() func() { return w.isolate(a) }
		}},
		{"network is slow", 2, func(rnd *rand.Rand, a, _ string) func() func() {
			by := time.Duration(rnd.IntN(400)) * time.Millisecond
			return func() func() { return w.net.Slow(a, by, 0) }
		}},
		{"bandwidth is low", 2, func(rnd *rand.Rand, a, _ string) func() func() {
			perByte := 8 * time.Microsecond / pick[time.Duration](rnd, 1, 10) // 1 or 10 Mbit/s
			return func() func() { return w.net.Slow(a, 0, perByte) }
		}},
		{"process killed", 5, func(_ *rand.Rand, a, _ string) func() func() {
			return func() func() {
				return down([]*server{w.byName[a]}, (*server).crash)
			}
		}},
		{"power cut", 5, func(rnd *rand.Rand, a, _ string) func() func() {
			left := policy(rnd)
			return func() func() {
				return down([]*server{w.byName[a]}, powerCut(left))
			}
		}},
		{"power cut of all", 1, func(rnd *rand.Rand, _, _ string) func() func() {
			left := policy(rnd)
			return func() func() { return down(w.all, powerCut(left)) }
		}},
		{"process paused", 4, func(_ *rand.Rand, a, _ string) func() func() {
			return func() func() { return w.pause(a) }
		}},
		{"all processes paused", 1, func(*rand.Rand, string, string) func() func() {
			return func() func() { return onEach(w.members(), func(s *server) func() { return w.pause(s.name) }) }
		}},
		{"power cut during a snapshot", 2, func(rnd *rand.Rand, a, _ string) func() func() {
			left, written := policy(rnd), pick(rnd, 1, rnd.Float64())
			return func() func() { return w.interruptSnapshot(w.byName[a], left, written) }
		}},
		{"server leaves", 2, func(_ *rand.Rand, a, _ string) func() func() {
			return func() func() { return down([]*server{w.byName[a]}, (*server).leave) }
		}},
		{"leadership transfer", 4, func(rnd *rand.Rand, a, _ string) func() func() {
			partition := pick(rnd, w.partitionNames()...)
			return func() func() {
				w.tasks.Go(func() { w.transfer(partition, w.byName[a]) })
				return func() {}
			}
		}},
		{"leader's network is slow", 3, func(rnd *rand.Rand, a, _ string) func() func() {
			partition, by := pick(rnd, w.partitionNames()...), 60*time.Millisecond+upTo(rnd, 100*time.Millisecond)
			return func() func() {
				end := w.net.Slow(cmp.Or(w.leader(partition), w.byName[a]).name, by, 0)
				return func() {
					w.tasks.Go(func() {
						time.Sleep(15 * time.Second) // leader placement ignores shorter delays
						end()
					})
				}
			}
		}},
		{"leader cut off from one follower", 3, func(rnd *rand.Rand, a, b string) func() func() {
			partition := pick(rnd, w.partitionNames()...)
			return func() func() {
				leader, follower := cmp.Or(w.leader(partition), w.byName[a]).name, b
				if leader == b {
					follower = a
				}
				w.note("%s and %s cannot reach each other", leader, follower)
				return w.separate([]string{leader}, []string{follower})
			}
		}},
		{"leader lost with what it was ahead", 5, func(_ *rand.Rand, a, b string) func() func() {
			return func() func() { return w.loseUnsyncedLeaderEntries(a, b) }
		}},
		{"stopped in order", 3, func(_ *rand.Rand, a, _ string) func() func() {
			return func() func() { return down([]*server{w.byName[a]}, (*server).terminate) }
		}},
	})
}

// clientKinds returns the faults of client nodes.
func (w *world) clientKinds() []kind {
	var kinds []kind
	for _, c := range w.clients() {
		add := func(what string, begin func(server string) func()) {
			kinds = append(kinds, kind{"client node " + c.name + " " + what, 1, func(_ *rand.Rand, a, _ string) func() func() {
				return func() func() { return begin(a) }
			}})
		}
		add("killed", func(string) func() { return down([]*server{c}, (*server).crash) })
		add("loses power", func(string) func() { return down([]*server{c}, powerCut(vfstest.LoseAll())) })
		add("leaves", func(string) func() { return down([]*server{c}, (*server).leave) })
		add("paused", func(string) func() { return w.pause(c.name) })
		add("cut off", func(string) func() { return w.isolate(c.name) })
		add("cut off from a server", func(a string) func() { return w.separate([]string{c.name}, []string{a}) })
	}
	return kinds
}

// pause stops all I/O of a process. Its timers keep running.
func (w *world) pause(name string) (end func()) {
	resumed := w.load.Load().Paused(name)
	thaw := w.onDisk(name, func(s *server, ds *disks) func() {
		return both(ds.hang(s.dataDir(), vfstest.Before), ds.hang(s.sideDir(), vfstest.Before))
	})()
	return both(both(thaw, w.separate([]string{name}, append(namesOf(w.all), clientMachine))), resumed)
}

// interruptSnapshot cuts the power when the server next takes or receives a raft snapshot, with the given
// fraction of it written. If that has not happened by the end of the fault, it requests a snapshot.
func (w *world) interruptSnapshot(s *server, left vfstest.Policy, written float64) (end func()) {
	interrupt := func(partition string) {
		w.note("%s: power cut with %.0f%% of a snapshot of %s written", s.name, 100*written, partition)
		w.count("snapshots interrupted")
		if written < 1 {
			if err := tearSnapshot(s.raftDir(partition), written); err != nil {
				w.fail("%s: %v", s.name, err)
			}
		}
		powerCut(left)(s)
	}
	s.onSnapshot.Store(&interrupt)
	return func() {
		w.tasks.Go(func() {
			if r := s.raft("default"); r != nil && s.onSnapshot.Load() == &interrupt {
				go r.Snapshot() // returns when raft accepts the request or shuts down
				time.Sleep(100 * time.Millisecond)
			}
			s.onSnapshot.CompareAndSwap(&interrupt, nil)
		})
	}
}

// tearSnapshot reverts the newest snapshot to a partially written state. Writing a snapshot takes no virtual time, so
// it cannot be interrupted directly.
func tearSnapshot(raftDir string, written float64) error {
	all, err := filepath.Glob(filepath.Join(raftDir, "snapshots", "*[0-9]")) // TERM-INDEX-MILLISECONDS
	if err != nil || len(all) == 0 {
		return errors.Join(errors.New("no snapshot in "+raftDir), err)
	}
	created := func(dir string) string { return dir[strings.LastIndexByte(dir, '-'):] }
	dir := slices.MaxFunc(all, func(a, b string) int { return strings.Compare(created(a), created(b)) })
	state := filepath.Join(dir, "state.bin")
	info, err := os.Stat(state)
	if err != nil {
		return err
	}
	return errors.Join(os.Truncate(state, int64(written*float64(info.Size()))), os.Rename(dir, dir+".tmp"))
}

// cut returns a fault that cuts the network in the given directions. Existing connections are either reset immediately
// or silently stop delivering, chosen at random.
func (w *world) cut(rnd *rand.Rand, ways ...virtual.Way) func() func() {
	reset := rnd.IntN(2) == 0
	return func() func() {
		w.net.Cut(false, ways...)
		if reset {
			w.net.Reset(ways[0].From, ways[0].To)
		}
		return func() { w.net.Cut(true, ways...) }
	}
}
