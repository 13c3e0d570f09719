// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A Moment is when the second event occurs, relative to the start of the disk's fault.
type Moment string

// The moments.
const (
	Before    Moment = "before"
	During    Moment = "during"
	LongAfter Moment = "long-after" // beyond storage.max_sync_duration
)

// A Pair is a fault of one disk, and a second event.
type Pair struct {
	Fault   baddisk.Fault
	Disk    baddisk.Disk
	Second  Second
	Moment  Moment
	Servers int
	// NoSide means that the servers have no side disks.
	NoSide bool
}

// String returns FAULT/DISK/EVENT/MOMENT/SERVERS/MODE, so that -run can select by each part.
func (p Pair) String() string {
	mode := options.SideDisk
	if p.NoSide {
		mode = options.Disabled
	}
	return fmt.Sprintf("%s/%s-disk/%s/%s/%d/%s", p.Fault, p.Disk, p.Second, p.Moment, p.Servers, mode)
}

// Pairs returns every combination. A damaged log needs three servers, because fewer may need an operator to repair it.
func Pairs() (all []Pair) {
	for _, second := range slices.Sorted(maps.Keys(seconds)) {
		for _, servers := range seconds[second].servers {
			for _, moment := range []Moment{Before, During, LongAfter} {
				for _, fault := range baddisk.DiskFaults {
					all = append(all, Pair{fault, baddisk.Data, second, moment, servers, false})
					all = append(all, Pair{fault, baddisk.Data, second, moment, servers, true})
					all = append(all, Pair{fault, baddisk.Side, second, moment, servers, false})
				}
				if servers < minServers {
					continue
				}
				for _, fault := range baddisk.FileFaults {
					all = append(all, Pair{fault, baddisk.Data, second, moment, servers, false})
				}
			}
		}
	}
	return all
}

// IsBrief reports whether the pair is cheap enough for the short tier and for real processes.
func (p Pair) IsBrief() bool { return schedule.Length(Paired(p).Events) <= beyondMinute }

type pairScript struct {
	script
	Pair
	// Without the peers, or without the witnesses, a majority needs the victim.
	peers, witnesses names
	seed             uint64
}

// Paired returns the schedule of a pair. Its name decides the leader, the backend, and which server has which size of disk, and
// how long the events last. In one pair of forty, that is many minutes.
func Paired(p Pair) schedule.Schedule {
	s := &pairScript{Pair: p, seed: uint64(crc32.ChecksumIEEE([]byte(p.String())))}
	s.castServers()
	second := seconds[p.Second]
	if second.prepare != nil {
		second.prepare(s)
	}
	if p.Fault.Blocks() {
		s.wait(baddisk.ArmTime) // the judge then requires the victim's vote
	}
	if p.Moment == Before {
		second.begin(s)
		s.wait(time.Second)
	}
	s.beginFault()
	switch p.Moment {
	case During:
		s.wait(time.Second)
		second.begin(s)
	case LongAfter:
		s.wait(s.duration(beyondMaxSync))
		second.begin(s)
	}
	s.wait(max(s.duration(0), beyondOutage))
	s.add(event{Verb: schedule.AwaitWrite, Time: beyondMaxSync})      // longer than the judge allows a majority to take
	votes := p.Fault.Delays() || (p.Fault.Blocks() && s.Cluster.Side) // one working disk is enough
	if second.needsVote && p.Servers >= minServers && votes {
		s.add(event{Verb: schedule.Put, Text: "despite-both"})
	}
	if second.finish != nil {
		second.finish(s)
	}
	return s.Schedule
}

func (s *pairScript) castServers() {
	rnd := rand.New(rand.NewPCG(s.seed, 0))
	s.Cluster = schedule.Cluster{
		Servers:        s.Servers,
		Backend:        chance.Pick(rnd, baddisk.WAL, baddisk.BoltDB),
		DiskGiB:        chance.Shuffled(rnd, []int{1, 2, 4, 8, 16}),
		Side:           !s.NoSide,
		Locate:         true,
		TrailingLogs:   2,
		QuickAutopilot: true,
	}
	if s.Fault.Damages() {
		s.Cluster.Scrub = cellScrub
	} else {
		s.Cluster.NoSettings = true
	}
	s.peers = names{peer, "other-peer"}[:s.Servers/2]
	s.witnesses = names{witness, "other-witness"}[:(s.Servers-1)/2]
	order := chance.Shuffled(rnd, s.everyone())
	if seconds[s.Second].victimLeads {
		order = slices.Concat(names{victim}, without(order, victim))
	}
	s.do(schedule.Cast, order...)
	s.useScale(rnd, chance.OneIn(rnd, 40))
}

func (s *pairScript) everyone() names { return slices.Concat(s.peers, names{victim}, s.witnesses) }

func (s *pairScript) beginFault() {
	if !s.Fault.Damages() {
		s.add(diskFault(victim, s.Fault, s.Disk))
		return
	}
	e := event{Verb: schedule.Damage, On: names{victim}, File: baddisk.LogOf(s.Cluster.Backend).Name, Seed: s.seed}
	e.Fault = s.Fault
	s.add(e)
}
