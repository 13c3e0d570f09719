// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const (
	// slowGap is how long a store must work before its trouble is over. A slow disk seems to work between two calls.
	slowGap = 2 * time.Second
	// badLinksLimit is how long the links may fail before the first transfer, which gives tunnels time to replace them.
	badLinksLimit = time.Second
	// damageLimit is how long a leader has to repair a file before it gives way.
	damageLimit = 2 * time.Second
	// checkTime is how long a follower with working disks takes at most to respond to a check, without the network.
	checkTime = 250 * time.Millisecond
)

// A spell is a period in which a trouble keeps being observed. The zero value has not started.
type spell struct {
	first, latest time.Time
	commit        uint64 // the commit index at its start
}

// attempts records the attempts to step down for one trouble.
type attempts struct {
	count int
	at    time.Time
}

// symptoms returns the reasons that this server has to stop leading, the most urgent first.
func (w *watchdog) symptoms(now time.Time) (all []placement.Symptom) {
	r := w.r
	add := func(s placement.Symptom) {
		if s.For < s.Limit/2 {
			return
		}
		if a := w.attempts[s.Trouble]; now.Sub(a.at) < placement.ForgetTroubleAfter {
			s.Backoff = placement.Backoff{Count: a.count, Age: now.Sub(a.at)}
		}
		s.CheckTime = w.checkTime()
		all = append(all, s)
	}
	facts := r.storeFacts()
	w.awaitsDisk = facts.Wait > 0 || facts.Call > 0
	store := health.JudgeStore(facts)
	if store.Blocked {
		r.troubles.stalledAt.Store(new(now))
	}
	add(placement.Symptom{Trouble: placement.Stalled, For: facts.Wait, Limit: facts.WaitLimit})

	uncommitted := r.uncommittedFor()
	add(placement.Symptom{Trouble: placement.Uncommitted, For: uncommitted, Limit: r.uncommittedLimit(), Blocked: store.Blocked})

	if q := w.request; q != nil {
		add(placement.Symptom{Trouble: placement.Requested, For: now.Sub(q.accepted), Commit: q.commit, Cause: q.Why, To: q.To})
	}

	full, isFull := w.observe(now, placement.ShortOfSpace, store.Full, 0)
	r.troubles.staysFull.Store(full.For > w.searchTime())
	if isFull {
		full.Cause = "its data disk is nearly full"
		add(full)
	}

	// No successor could catch up with entries that do not arrive. That is the trouble Uncommitted.
	commits := r.leaderInfo.Load().Ready && uncommitted < r.opts.Timing.ElectionTimeout
	links, linksFail := w.observe(now, placement.BadLinks, commits && !r.otherVoters().MajorityWrites(), 0)
	if linksFail {
		links.Limit = badLinksLimit
		links.Cause = "the network links between this server and a majority fail"
		add(links)
	}

	damage, isDamaged := w.observe(now, placement.Damaged, store.State == api.StoreDamaged, slowGap)
	if isDamaged {
		damage.Limit = damageLimit
		damage.Cause = store.Reason
		add(damage)
	}

	disk, isBad := w.observe(now, placement.BadDisk, store.State != api.StoreWorking, slowGap)
	if isBad {
		disk.Limit = r.opts.Timing.HandOverAfter
		disk.Cause = store.Reason
		if store.State == api.StoreSlow {
			disk.SharedLatency = r.opts.Log.Status().SharedLatency
		}
		add(disk)
	}
	return all
}

// observe records whether a trouble is present, and returns its symptom if so. An absence that is shorter than gap does not
// restart its duration.
func (w *watchdog) observe(now time.Time, t placement.Trouble, present bool, gap time.Duration) (placement.Symptom, bool) {
	s, started := w.spells[t]
	if !present {
		if now.Sub(s.latest) >= gap {
			delete(w.spells, t)
		}
		return placement.Symptom{}, false
	}
	if !started {
		s = spell{first: now, commit: w.r.raft.CommitIndex()}
	}
	s.latest = now
	w.spells[t] = s
	return placement.Symptom{Trouble: t, For: now.Sub(s.first), Commit: s.commit}, true
}

// checkTime returns how long a leader that has to move waits for the checks of its followers. One round trip may be needed for
// the probe that is in flight.
func (w *watchdog) checkTime() time.Duration { return checkTime + 2*w.r.QuorumRoundTrip() }

// searchTime returns how long callers and clients wait for a successor to be found.
func (w *watchdog) searchTime() time.Duration { return transferStep + 2*w.r.QuorumRoundTrip() }
