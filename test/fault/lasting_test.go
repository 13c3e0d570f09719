// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// allSlow is the fault under which no server is a better leader than another.
const allSlow = "all disks are slow"

// lastingFault runs one fault for longer than the judge's bounds and storage.max_sync_duration. Few of the overlapping
// random faults last that long. In half of the cases, the leader then gets a second fault.
func (w *world) lastingFault(rnd *rand.Rand) {
	names, lasts := namesOf(w.members()), time.Minute+upTo(rnd, 30*time.Second)
	p := plan{drawEvent(rnd, slices.Concat(w.slowKinds(), w.stallKinds(), w.lossKinds()), names, 0, lasts)}
	if delay := upTo(rnd, 10*time.Second); oneIn(rnd, 2) {
		p = append(p, drawEvent(rnd, w.leaderKinds(), names, delay, lasts-delay))
	}
	poll(armTime, func() bool { return len(w.healthySince(time.Now().Add(-armTime))) == len(names) })
	before := w.unplanned.Load()
	w.follow(p)
	if n := w.unplanned.Load() - before; n > 0 && len(p) == 1 && p[0].name == allSlow {
		w.fail("%d elections while all disks were equally slow, and nothing else was wrong", n)
	}
}

// drawFlushTime draws how long a slow disk takes for a flush.
func drawFlushTime(rnd *rand.Rand) time.Duration {
	return time.Duration(pick(rnd, 50, 120, 200, 250, 400, 1000)) * time.Millisecond
}

// slowKinds delay flushes, constantly or in turns.
func (w *world) slowKinds() []kind {
	one := func(name string) []*server { return []*server{w.byName[name]} }
	all := func(string) []*server { return w.members() }
	machine := func(s *server) string { return s.dir }
	slow := func(name string, weight int, servers func(string) []*server, dir func(*server) string, flaps bool) kind {
		return kind{name, weight, func(rnd *rand.Rand, a, _ string) func() func() {
			flush, period := drawFlushTime(rnd), time.Duration(0)
			if flaps {
				period = pick(rnd, 300*time.Millisecond, 2*time.Second, 7*time.Second)
			}
			return func() func() {
				w.note("flushes take %v (period %v)", flush, period)
				return both(w.expectFlushes(flush), onEach(servers(a), func(s *server) func() {
					how := slowness{dir: dir(s), flush: flush, period: period, began: time.Now().Add(-period * time.Duration(s.index) / 2)}
					return s.addCondition(slows, func(ds *disks) func() { return ds.slowFlushes(how) })
				}))
			}
		}}
	}
	return []kind{
		slow(allSlow, 8, all, machine, false),
		slow("all data disks are slow", 1, all, (*server).dataDir, false),
		slow("all disks flap", 1, all, machine, true),
		slow("data disk is slow", 1, one, (*server).dataDir, false),
		slow("side disk is slow", 1, one, (*server).sideDir, false),
		slow("both disks are slow", 1, one, machine, false),
		slow("data disk flaps", 1, one, (*server).dataDir, true),
	}
}

// stallKinds hang data disks.
func (w *world) stallKinds() []kind {
	stall := func(rnd *rand.Rand) func(*server) func() {
		at := moment(rnd)
		return func(s *server) func() {
			return s.addCondition(stalls, func(ds *disks) func() { return ds.hang(s.dataDir(), at) })
		}
	}
	return []kind{
		{"data disk hangs", 4, func(rnd *rand.Rand, a, _ string) func() func() {
			begin := stall(rnd)
			return func() func() { return begin(w.byName[a]) }
		}},
		{"all data disks hang", 4, func(rnd *rand.Rand, _, _ string) func() func() {
			begin := stall(rnd)
			return func() func() { return onEach(w.members(), begin) }
		}},
		{"reads hang", 1, func(_ *rand.Rand, a, _ string) func() func() {
			return w.onDisk(a, func(s *server, ds *disks) func() { return ds.hangReads(s.dataDir()) })
		}},
		{"reads and writes hang", 2, func(rnd *rand.Rand, a, _ string) func() func() {
			at := moment(rnd)
			return w.onDisk(a, func(s *server, ds *disks) func() { return both(ds.hangReads(s.dataDir()), ds.hang(s.dataDir(), at)) })
		}},
	}
}

// largestPayload is what passes a path with an MTU of 1,500 bytes.
const largestPayload = 1448

// lossKinds drop some of the packets between one server, often the leader, and one other node or all.
func (w *world) lossKinds() []kind {
	loss := func(name string, weight int, inbound bool, begin func(...virtual.Way) func()) kind {
		return kind{name, weight, func(rnd *rand.Rand, a, b string) func() func() {
			partition, atLeader, single := pick(rnd, w.partitionNames()...), !oneIn(rnd, 3), oneIn(rnd, 4)
			return func() func() {
				s, others := w.byName[a], w.all
				if atLeader {
					s = cmp.Or(w.leader(partition), s)
				}
				if single {
					others = without([]*server{w.byName[b], w.byName[a]}, s)[:1]
				}
				var ways []virtual.Way
				for _, o := range without(others, s) {
					way := virtual.Way{From: s.name, To: o.name}
					if inbound {
						way.From, way.To = way.To, way.From
					}
					ways = append(ways, way)
				}
				w.note("it affects %v", ways)
				return begin(ways...)
			}
		}}
	}
	large := func(ways ...virtual.Way) func() { return w.net.DropLarge(largestPayload, ways...) }
	return []kind{
		loss("large outbound packets are lost", 4, false, large),
		loss("large inbound packets are lost", 2, true, large),
		loss("inbound connections are blocked", 2, true, w.net.Firewall),
		loss("outbound connections are blocked", 1, false, w.net.Firewall),
	}
}

// leaderKinds take the leader of a partition away.
func (w *world) leaderKinds() []kind {
	lose := func(name string, weight int, begin func(*server) func()) kind {
		return kind{name, weight, func(rnd *rand.Rand, a, _ string) func() func() {
			partition := pick(rnd, w.partitionNames()...)
			return func() func() {
				leader := cmp.Or(w.leader(partition), w.byName[a])
				w.note("it affects %s", leader.name)
				return begin(leader)
			}
		}}
	}
	return []kind{
		lose("leader killed", 3, func(s *server) func() { return down([]*server{s}, (*server).crash) }),
		lose("leader paused", 1, func(s *server) func() { return w.pause(s.name) }),
		lose("leader cut off from the other servers", 3, func(s *server) func() { return w.separate([]string{s.name}, namesOf(w.all[:maxServers])) }),
	}
}
