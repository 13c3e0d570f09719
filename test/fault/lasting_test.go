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

// lastingFault runs one fault for longer than the judge's bounds and storage.max_sync_duration. Few of the overlapping
// random faults last that long. In half of the cases, the leader then gets a second fault.
func (w *world) lastingFault(rnd *rand.Rand) {
	names, lasts := namesOf(w.members()), time.Minute+upTo(rnd, 30*time.Second)
	p := plan{drawEvent(rnd, slices.Concat(w.diskKinds(slows, stalls), w.hungReadKinds(), w.lossKinds()), names, 0, lasts)}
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
