// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// runPhases runs random phases until the time is over or one has a finding. Each phase has its own random
// source, so that its choices do not depend on how goroutines ran in an earlier one.
func (w *world) runPhases(seed uint64, length time.Duration) {
	end := time.Now().Add(length)
	for i := uint64(0); time.Now().Before(end) && !w.failed(); i++ {
		rnd := rand.New(rand.NewPCG(seed, 1000+i))
		name := pick(rnd, "random", "random", "random", "lasting", "lasting", "lasting", "lasting", "damage", "damage", "membership", "membership", "membership", "recovery")
		if name = cmp.Or(onlyPhase, name); w.skipSyncs {
			name = "random"
		}
		if name != "random" && !w.awaitMembers(w.members()) {
			return
		}
		w.note("phase: %s, with %v", name, namesOf(w.members()))
		w.count("phases: " + name)
		switch name {
		case "random":
			w.randomFaults(rnd, min(30*time.Second+upTo(rnd, 90*time.Second), time.Until(end)+quietPeriod), w.dataLossKinds()...)
		case "lasting":
			w.lastingFault(rnd)
		case "damage":
			w.damageServer(rnd)
		case "membership":
			w.changeMembers(rnd)
		case "recovery":
			w.recoverCluster(rnd)
		default:
			w.fail("HOLDFAST_FAULT_PHASE is %q: use random, lasting, damage, membership or recovery", name)
		}
	}
}

// randomFaults runs overlapping faults, and returns when all are over.
func (w *world) randomFaults(rnd *rand.Rand, length time.Duration, more ...kind) {
	w.follow(draw(rnd, slices.Concat(w.kinds(), w.clientKinds(), more), namesOf(w.members()), length))
	w.tasks.Wait()
}

// takeAway makes a server unavailable in one of several ways.
func (w *world) takeAway(rnd *rand.Rand, s *server) (end func()) {
	left := policy(rnd)
	how := pick(rnd, "killed", "killed", "turned off", "stopped", "cut off", "paused")
	w.note("%s is %s", s.name, how)
	switch how {
	case "killed":
		end = down([]*server{s}, (*server).crash)
	case "turned off":
		end = down([]*server{s}, powerCut(left))
	case "stopped":
		end = w.stopAndWait(s, (*server).terminate)
	case "cut off":
		end = w.isolate(s.name)
	case "paused":
		end = w.pause(s.name)
	}
	return both(end, func() { w.note("%s is no longer %s", s.name, how) })
}

// stopAndWait keeps a server down, and waits until its process has exited.
func (w *world) stopAndWait(s *server, stop func(*server)) (end func()) {
	end = down([]*server{s}, stop)
	if !poll(convergeTime, s.stopped) {
		w.fail("%s has not stopped after %v", s.name, convergeTime)
	}
	return end
}

// restart restarts a server after a random kind of stop.
func (w *world) restart(rnd *rand.Rand, s *server) {
	w.note("%s restarts", s.name)
	w.stopAndWait(s, pick(rnd, (*server).crash, (*server).terminate, powerCut(policy(rnd))))()
}

// poll polls a condition, and reports whether it became true in time.
func poll(limit time.Duration, condition func() bool) bool {
	return wait.Until(250*time.Millisecond, limit, condition)
}
