// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
)

func lossOf(e schedule.Event) simdisk.Loss {
	switch e.Loss {
	case schedule.LoseNone:
		return simdisk.KeepAll
	case schedule.LoseSome:
		return simdisk.Tear(e.Rand())
	}
	return simdisk.LoseAll
}

// beginOutage makes nodes unavailable at the same moment. Unless the fault is timed, it waits for the processes that it ends.
func (w *world) beginOutage(e schedule.Event) (end func()) {
	end = schedule.OnEach(w.machines(e.On), func(s *machine) func() {
		end := sync.OnceFunc(s.takeAway(e))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.outages = append(s.mu.outages, end)
		return end
	})
	if e.For == 0 && e.Verb != schedule.Pause && e.Verb != schedule.Isolate {
		for _, s := range w.machines(e.On) {
			s.awaitStopped()
		}
	}
	return end
}

func (s *machine) takeAway(e schedule.Event) (end func()) {
	switch e.Verb {
	case schedule.Pause:
		return s.pause()
	case schedule.Isolate:
		return s.w.isolate(s.name)
	case schedule.Stop:
		return down([]*machine{s}, (*machine).terminate)
	case schedule.Leave:
		return down([]*machine{s}, (*machine).leave)
	case schedule.PowerCut:
		return down([]*machine{s}, func(s *machine) { s.end(lossOf(e)) })
	}
	return down([]*machine{s}, (*machine).crash)
}

func (s *machine) endOutages() {
	s.mu.Lock()
	ends := s.mu.outages
	s.mu.outages = nil
	s.mu.Unlock()
	for _, end := range ends {
		end()
	}
}

// down keeps servers down until the fault ends.
func down(servers []*machine, kill func(*machine)) func() {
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

func (s *machine) awaitStopped() {
	defer s.lastExit.Store(nil)
	if !poll(convergeTime, s.stopped) {
		s.w.Fail("%s has not stopped after %v", s.name, convergeTime)
	}
}

// stopAndWait keeps a server down, and waits until its process has exited.
func (w *world) stopAndWait(s *machine, stop func(*machine)) (end func()) {
	end = down([]*machine{s}, stop)
	s.awaitStopped()
	return end
}

// pause stops all I/O of a process. Its timers keep running.
func (s *machine) pause() (end func()) {
	s.wasPaused.Store(true)
	resumed := s.w.load.Load().Paused(s.name)
	thaw := s.impair(schedule.Event{Disks: baddisk.Disks, Impairment: baddisk.Impairment{Fault: baddisk.Stall}})
	reconnect := s.w.separate([]string{s.name}, append(s.w.nodeNames(), clientMachine))
	return schedule.Both(schedule.Both(thaw, reconnect), resumed)
}

func (s *machine) stepClock(by time.Duration) (end func()) {
	s.clockError.Add(int64(by))
	return func() { s.clockError.Add(-int64(by)) }
}

// durableAsOf returns the time of the state that a power cut would leave, and whether a disk ignores flushes.
func (s *machine) durableAsOf() (at time.Time, ignoresFlushes bool) {
	at = time.Now()
	for _, d := range s.disks.Set {
		if since, ignores := d.IgnoresFlushesSince(); ignores && !since.After(at) {
			at, ignoresFlushes = since, true
		}
	}
	return at, ignoresFlushes
}

// noteEnd tells the judge that the process is about to end. Unless loss is nil, the machine loses power.
func (s *machine) noteEnd(loss simdisk.Loss) {
	s.w.sample()
	if at, ignoresFlushes := s.durableAsOf(); ignoresFlushes && loss != nil {
		s.w.noteForgetting(s, at)
	}
}
