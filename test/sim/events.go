// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// Begin implements judge.Cluster. It is the one place that maps the verbs of a schedule to the simulator.
func (w *world) Begin(e schedule.Event) (end func()) {
	w.begun.Add(1)
	w.noteExcuses(e)
	on := w.machines(e.On)
	switch e.Verb {
	case schedule.Kill, schedule.Stop, schedule.Leave, schedule.PowerCut, schedule.Pause, schedule.Isolate:
		return w.beginOutage(e)
	case schedule.KeepMajority:
		return w.keepMajority(e)
	case schedule.CutInSnapshot:
		return schedule.OnEach(on, func(s *machine) func() { return w.interruptSnapshot(s, lossOf(e), float64(e.Percent)/100) })
	case schedule.Copy:
		return schedule.OnEach(w.machines(e.To), func(spare *machine) func() { return w.startCopy(on[0], spare) })
	case schedule.StepClock:
		return schedule.OnEach(on, func(s *machine) func() { return s.stepClock(e.Time) })
	case schedule.Disk:
		return w.impair(e)
	case schedule.Resize:
		return schedule.OnEach(on, func(s *machine) func() { return s.resize(e.Disks, int64(e.Bytes)) })
	case schedule.Occupy:
		return schedule.OnEach(on, func(s *machine) func() { return s.occupy(e.Disks, int64(e.Bytes)) })
	case schedule.EraseLog:
		return schedule.OnEach(on, func(s *machine) func() { return w.erase(s, (*machine).eraseLogs) })
	case schedule.Wipe:
		return schedule.OnEach(on, func(s *machine) func() { return w.erase(s, (*machine).reset) })
	case schedule.Cut:
		return w.cut(e)
	case schedule.DropLarge:
		return w.net.DropLarge(largestPayload, ways(e.On, e.To)...)
	case schedule.Firewall:
		return w.net.Firewall(ways(e.On, e.To)...)
	case schedule.SlowLink:
		return schedule.OnEach(on, func(s *machine) func() { return s.slowLink(e.Time, e.Bytes) })
	}
	w.act(e, on)
	return nil
}

// act brings about an event that does not last.
func (w *world) act(e schedule.Event, on []*machine) {
	each := func(do func(*machine)) {
		for _, s := range on {
			do(s)
		}
	}
	switch e.Verb {
	case schedule.Settle:
		w.settle()
	case schedule.AwaitWrite:
		w.awaitProbe(e.Time)
	case schedule.Start:
		each((*machine).endOutages)
	case schedule.Readdress:
		w.readdress(on)
	case schedule.SwapAddresses:
		w.swapAddresses(on)
	case schedule.Damage:
		each(func(s *machine) { s.damage(e) })
	case schedule.Preload: // in virtual time, a start takes no time anyway
	case schedule.RestoreFiles:
		each((*machine).restoreFiles)
	case schedule.Scrub:
		each(w.awaitRepair)
	case schedule.Grow:
		w.grow(e.Bytes, e.Time)
	case schedule.Fill:
		w.fill()
	case schedule.Clear:
		w.clearKeys()
	case schedule.Purge:
		w.purgeKeys()
	case schedule.Snapshot:
		w.snapshot()
	case schedule.Transfer:
		each(func(s *machine) { w.transfer(cmp.Or(e.Partition, "default"), s) })
	case schedule.Add:
		each(w.add)
	case schedule.Remove:
		each(w.requestRemoval)
	case schedule.Abandon:
		w.abandon(e)
	case schedule.Recover:
		w.restartWithPeers(e)
	case schedule.Return:
		w.returnLost(e.Count)
	case schedule.Replace:
		w.replaceLost()
	case schedule.Retire:
		w.retire(e)
	case schedule.Rebuild:
		w.rebuild()
	case schedule.Upgrade:
		w.upgrade(on)
	case schedule.TakeOver:
		w.takeOver(on)
	case schedule.JoinByScript:
		each((*machine).joinByScript)
	default:
		w.Fail("the simulator lacks the verb %s", e.Verb)
	}
}
