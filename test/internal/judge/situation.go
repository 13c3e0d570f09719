// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A situation is what has happened since the cluster was last healthy. It decides whether the times for one bad disk apply.
type situation struct {
	config  schedule.Cluster
	servers int
	// oneBadDisk is true until an event occurs for which those times are not promised.
	oneBadDisk bool
	victim     string            // the first server with a fault of a disk
	faults     []*schedule.Event // the active ones of its disks
	stopped    map[string]bool
	startedAt  time.Time // when a server last started while the others could have no leader
	restarted  bool      // the victim has been stopped, and a start needs both of its disks
	damages    int       // the number of damaged files
	stalled    bool      // its data disk has had a stall
}

func newSituation(c schedule.Cluster, servers int) situation {
	defaults := !c.TinyJournal && !c.AlwaysHedge && c.Heartbeat() == time.Second
	nearby := c.Hop <= time.Millisecond
	swept := c.Side || !c.TwoStores
	return situation{config: c, servers: servers, oneBadDisk: servers >= 3 && swept && defaults && nearby, stopped: map[string]bool{}}
}

// covers reports whether the times are still promised after an event. A new kind of event is not covered until it is listed.
func (s *situation) covers(e *schedule.Event) bool {
	switch e.Verb {
	case schedule.Start, schedule.Preload, schedule.Snapshot, schedule.RestoreFiles, schedule.AwaitWrite, schedule.StepClock:
		return true
	case schedule.Stop: // after a timed one, the next event may meet a server that is still starting
		return e.For == 0 && s.victim == "" && !slices.ContainsFunc(e.On, isClient)
	case schedule.PowerCut:
		return e.For == 0 && len(e.On) == s.servers && !slices.ContainsFunc(e.On, isClient)
	case schedule.Damage:
		return len(e.On) == 1 && e.File != "" && s.damages < 2
	case schedule.Disk:
		listed := e.Calls != baddisk.Reads && e.Period == 0 && e.Errors == 0 && cmp.Or(e.Flush, baddisk.SlowFlush) == baddisk.SlowFlush
		inFailover := s.victim == e.On[0] && len(s.faults) == 1 && s.failingOver()
		return len(e.On) == 1 && len(e.Disks) == 1 && listed && (s.victim == "" || inFailover)
	}
	return false
}

func isClient(name string) bool { return slices.Contains(schedule.ClientNames, name) }

func (s *situation) begin(e *schedule.Event) {
	s.oneBadDisk = s.oneBadDisk && s.covers(e)
	switch e.Verb {
	case schedule.Stop, schedule.PowerCut:
		for _, name := range e.On {
			s.stopped[name] = true
		}
	case schedule.Start:
		s.start(e.On)
	case schedule.Damage:
		s.damages++
		s.victim = cmp.Or(s.victim, e.On[0])
	case schedule.Disk:
		s.victim = cmp.Or(s.victim, e.On[0])
		s.faults = append(s.faults, e)
		s.stalled = s.stalled || s.failingOver()
	}
	s.restarted = s.restarted || s.stopped[s.victim]
}

func (s *situation) end(e *schedule.Event) {
	if e.Verb == schedule.Stop || e.Verb == schedule.PowerCut {
		s.start(e.On)
	}
	if !s.hasMajority() && s.restarted { // the victim starts whenever its agent tries again
		s.oneBadDisk = s.oneBadDisk && s.stopped[s.victim]
	}
	s.faults = slices.DeleteFunc(s.faults, func(other *schedule.Event) bool { return other == e })
}

func (s *situation) start(names []string) {
	for _, name := range names {
		if s.stopped[name] && s.excusesOutage() {
			s.startedAt = time.Now()
		}
		delete(s.stopped, name)
	}
}

func (s *situation) has(disk baddisk.Disk, matches func(baddisk.Fault) bool) bool {
	return slices.ContainsFunc(s.faults, func(e *schedule.Event) bool { return e.Disks[0] == disk && matches(e.Fault) })
}

func (s *situation) failingOver() bool {
	return s.has(baddisk.Data, func(f baddisk.Fault) bool { return f == baddisk.Stall })
}

// hasMajority is the condition of rule 2. A running server needs one of the disks that it uses, and a start needs both.
func (s *situation) hasMajority() bool {
	// A journal is preallocated, but among stores the side disk also has the second partition's log, which is not.
	refuses := func(f baddisk.Fault) bool { return f.Blocks() || (f == baddisk.Full && s.config.TwoStores) }
	data, side := s.has(baddisk.Data, refuses), s.has(baddisk.Side, refuses)
	unable := (data && side) || (s.restarted && (data || side))
	if !s.config.Side {
		unable = s.has(baddisk.Data, func(f baddisk.Fault) bool { return f.Blocks() || f == baddisk.Full })
	}
	working := s.servers - len(s.stopped)
	if unable && !s.stopped[s.victim] {
		working--
	}
	return 2*working > s.servers
}

// excusesOutage reports whether the time of rule 2 does not run now.
func (s *situation) excusesOutage() bool {
	return !s.oneBadDisk || !s.hasMajority() || time.Since(s.startedAt) < baddisk.VoterWait
}

// cell describes a fault that is about to begin in the terms of the exceptions.
func (s *situation) cell(e schedule.Event) baddisk.Cell {
	c := baddisk.Cell{Fault: e.Fault, File: baddisk.FileNamed(e.File), Disk: disksOf(e)[0], Mode: s.config.Failover()}
	c.Backend = c.File.Backend
	c.Failover = s.victim == e.On[0] && s.failingOver()
	c.PowerCut = s.stopped[e.On[0]]
	return c
}

// disksOf returns the disks of its servers that an event gives a fault.
func disksOf(e schedule.Event) []baddisk.Disk {
	switch {
	case e.File != "":
		return []baddisk.Disk{baddisk.FileNamed(e.File).Disk}
	case e.Verb == schedule.Damage, e.Verb == schedule.Wipe, e.Verb == schedule.EraseLog:
		return baddisk.Disks
	case e.Verb == schedule.Pause, e.By == schedule.Pause: // in virtual time, a pause blocks the disks
		return baddisk.Disks
	}
	return e.Disks
}
