// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"cmp"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Fitness grades how well a server could lead. Lower is better. Servers exchange the values, so they must not change.
type Fitness int

// The grades.
const (
	Fit      Fitness = 0
	Impaired Fitness = 10 // it could lead indefinitely, but is slow, not ready or in maintenance mode
	AtRisk   Fitness = 20 // it could lead now, but may soon have to give way or exit
	Full     Fitness = 30 // it would refuse new data
	unproven Fitness = 40 // it has not responded to a check
	Leaving  Fitness = 50 // it is stopping, or is losing its vote
	Unable   Fitness = 60 // it cannot write to any disk
)

// FitnessOf returns the grade of a server whose store is in a condition.
func FitnessOf(c api.Condition) Fitness {
	switch {
	case c.Blocked:
		return Unable
	case c.Full:
		return Full
	case health.Faulty(c):
		return AtRisk
	case c.State == api.StoreSlow:
		return Impaired
	}
	return Fit
}

func (f Follower) fitness() Fitness {
	switch c := f.Check; {
	case c == nil && f.Reported >= Leaving: // only a check rules a follower out
		return Leaving
	case c == nil:
		return unproven
	case !c.Disk.Written && !c.Disk.Skipped:
		return Unable
	default:
		return c.Report.Fitness
	}
}

// rank orders successors, the best first. It is the only ranking, whatever the reason for the transfer.
func (s Symptom) rank(a, b Follower) int {
	logs := cmp.Compare(b.Last, a.Last)
	quality := cmp.Or(
		cmp.Compare(a.fitness(), b.fitness()),
		prefer(a.Connected, b.Connected),
		prefer(a.Unanswered == 0, b.Unanswered == 0),
		cmp.Compare(s.reported(a), s.reported(b)),
	)
	rest := cmp.Or(cmp.Compare(a.Check.Took(), b.Check.Took()), cmp.Compare(a.ID, b.ID))
	if !s.Trouble.Forced() { // the successor receives the rest of the log before its election
		return cmp.Or(prefer(!a.Tried, !b.Tried), quality, logs, rest)
	}
	if s.Trouble == Uncommitted && a.Check != nil && b.Check != nil { // it may have entries whose acknowledgements were lost
		x, y := a.Check.Disk.Last, b.Check.Disk.Last
		logs = cmp.Or(cmp.Compare(y.Term, x.Term), cmp.Compare(y.Index, x.Index))
	}
	// Only the longest log is sure to win. Working disks still come first: even a lost election deposes the leader, and the
	// longest log then wins the next.
	return cmp.Or(prefer(a.Check != nil, b.Check != nil), logs, quality, rest)
}

// reported returns a follower's periodic report of its fitness. The followers of a leader that commits nothing become unready one
// after the other, which says nothing about them.
func (s Symptom) reported(f Follower) Fitness {
	if s.Trouble == Uncommitted && f.Reported == Impaired && f.fitness() == Fit {
		return Fit
	}
	return f.Reported
}

// prefer orders true before false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// bestAvailable decides for a leader that has to move, and can still vote and replicate. It takes the first follower that proves
// to be fit. Otherwise it waits up to CheckTime for the checks, and takes the best one that improves the situation.
func (s Symptom) bestAvailable(followers []Follower) Verdict {
	limit := s.limit()
	if s.For < limit-s.CheckTime {
		return Verdict{}
	}
	candidates := filter(followers, func(f Follower) bool { return f.Responds && (s.To == "" || s.To == f.ID) })
	v := Verdict{Trouble: s.Trouble, Check: s.renewChecks(candidates, false)}
	if s.For < limit {
		return v
	}
	awaited := func(f Follower) bool { return f.Check == nil || !s.hasLog(f) }
	waiting := s.For < s.CheckTime && slices.ContainsFunc(candidates, awaited)
	successors := filter(candidates, s.accepts)
	if len(successors) == 0 {
		if len(v.Check) == 0 && !waiting && s.Trouble != Requested { // a caller receives an error instead
			v.Why = s.describe()
		}
		return v
	}
	best := slices.MinFunc(successors, s.rank)
	if waiting && (best.fitness() != Fit || best.Tried) {
		return v
	}
	return Verdict{Trouble: s.Trouble, To: best.ID, Why: s.describe() + ", and " + evidence(best)}
}

// hasLog reports whether a follower keeps up with the log. Under load, a distant follower never has the latest committed entry,
// so it is enough that it has reached the start of the trouble and is still acknowledging entries.
func (s Symptom) hasLog(f Follower) bool {
	return f.Complete || (f.Last >= s.Commit && f.Storing < ackTime)
}

// accepts reports whether a move to a follower would resolve the trouble.
func (s Symptom) accepts(f Follower) bool {
	if !s.hasLog(f) || f.fitness() == Unable {
		return false
	}
	switch s.Trouble {
	case ShortOfSpace:
		return f.fitness() < Full
	case Damaged:
		return f.fitness() < AtRisk
	case BadLinks: // the same fault may keep the checks from arriving
		return f.Connected && f.fitness() < Leaving
	default:
		return true
	}
}
