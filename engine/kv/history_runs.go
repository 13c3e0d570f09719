// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
)

// A RunQuery selects the runs that have changed some keys.
type RunQuery struct {
	Keys KeySpan
	// Scope contains Keys. Runs are formed as if no other keys existed, so they reveal nothing about those.
	Scope KeySpan
	// Accessor selects the changes of one token, and Deletions those with which clients have deleted keys.
	Accessor  string
	Deletions bool
	// Limit is the largest number of runs.
	Limit int
}

// Runs returns the latest runs that have selected changes, the latest first. The results have no partition.
func (h History) Runs(q RunQuery, pace Pace) (runs []api.KVRun, more bool) {
	runs = []api.KVRun{}
	all := h.selectRuns(q, pace)
	for _, s := range all[:min(len(all), q.Limit)] {
		runs = append(runs, h.report(&s, q.Keys, q.Scope, pace))
	}
	return runs, len(all) > q.Limit
}

// RunOf returns the run of a change, or the sum of its runs, with the part within keys as Selected. It is nil if the history lacks
// the start of the change. scope is as in a RunQuery.
func (h History) RunOf(change api.ChangeID, keys, scope KeySpan, pace Pace) *api.KVRun {
	if !h.Enabled() {
		return nil
	}
	first := h.v.history.At(change.First, pace)
	if first == nil {
		return nil
	}
	unselected := func(r *undo.Record) bool { return !joinsRuns(r) || !isPartOf(change, first, r) }
	selected := slices.DeleteFunc(h.v.history.Between(keys, change.First, change.Last, pace), unselected)
	sum := runRecords{part: selected, partSum: sumOf(selected, keys, pace)}
	if sum.partSum.Size.Requests == 0 {
		return nil
	}
	sum.partSum.Change = change
	for _, s := range h.runsAround(selected, scope, pace) {
		if s.Change.Last >= selected[0].Index && s.Change.First <= selected[len(selected)-1].Index {
			sum.restores = sum.restores && s.restores
			sum.Add(&s.Run)
			sum.records, sum.cut = append(sum.records, s.records...), sum.cut || s.cut
		}
	}
	if sum.Size.Requests == 0 { // the pace has stopped the read
		return nil
	}
	return new(h.report(&sum, keys, scope, pace))
}

// A Deletion is the part of a run that has deleted keys.
type Deletion struct {
	Change api.ChangeID
	// Wider means that the undo must be limited to the requested keys, because the change may include others.
	Wider bool
}

// LatestDeletion returns the deletions among keys of the latest run that has any, apart from those of locks. ok is false if there
// is no such run, or if all its keys exist again.
func (h History) LatestDeletion(keys KeySpan, pace Pace) (d Deletion, ok bool) {
	runs := h.selectRuns(RunQuery{Keys: keys, Scope: keys, Deletions: true}, pace)
	if len(runs) == 0 {
		return d, false
	}
	s := &runs[0]
	wider := s.partSum.Size.Requests > 1 || slices.ContainsFunc(s.part, func(r *undo.Record) bool { return !keys.Contains(r.Span()) })
	return Deletion{Change: s.partSum.Change, Wider: wider}, h.canRevert(s.part, keys, pace)
}

// runRecords is a run with its records, and the part of it that a query has selected.
type runRecords struct {
	Run
	records []*undo.Record
	cut     bool // at its start or its end

	part    []*undo.Record
	partSum Run
}

func (h History) selectRuns(q RunQuery, pace Pace) []runRecords {
	if !h.Enabled() {
		return nil
	}
	selected := h.v.history.Select(q.Keys, 0, pace, func(r *undo.Record) bool {
		return joinsRuns(r) && (q.Accessor == "" || r.Author.Accessor == q.Accessor) && (!q.Deletions || deletedByClient(r))
	})
	runs := h.runsAround(selected, q.Scope, pace)
	for i := range runs {
		runs[i].selectPart(q, pace)
	}
	runs = slices.DeleteFunc(runs, func(s runRecords) bool { return s.partSum.Size.Requests == 0 })
	slices.SortFunc(runs, func(a, b runRecords) int { return cmp.Compare(b.position(q), a.position(q)) })
	return runs
}

// position orders runs by their last selected change. A client that never pauses would always be the latest, so its writes count
// from the first.
func (s *runRecords) position(q RunQuery) uint64 {
	if s.cut && !q.Deletions {
		return s.partSum.Change.First
	}
	return s.partSum.Change.Last
}

// runsAround returns the runs within a scope that contain some records, and others of the same writers.
func (h History) runsAround(selected []*undo.Record, scope KeySpan, pace Pace) (runs []runRecords) {
	if len(selected) == 0 {
		return nil
	}
	open := map[Author]int{} // the position of each writer's latest run
	for _, r := range selected {
		open[r.Author.Writer()] = -1
	}
	margin := uint64((maxRun + longRun).Microseconds()) // a run starts where the previous one was cut
	from, until := max(selected[0].Time, margin)-margin, selected[len(selected)-1].Time+margin
	records := h.v.history.Select(scope, from, pace, func(r *undo.Record) bool {
		_, wanted := open[r.Author.Writer()]
		return wanted && r.Time <= until && joinsRuns(r)
	})
	for command, own := range commandsOf(records, scope, pace) {
		i := open[command.Writer()]
		admitted, cut := false, false
		if i >= 0 {
			admitted, cut = runs[i].Admits(command)
			runs[i].cut = runs[i].cut || cut
		}
		if !admitted {
			i, runs = len(runs), append(runs, runRecords{cut: cut})
			open[command.Writer()] = i
		}
		runs[i].Add(command)
		runs[i].records = append(runs[i].records, own...)
	}
	return runs
}

// commandsOf returns each command that has changed some of the keys, with its records. The run is valid for one iteration.
func commandsOf(records []*undo.Record, keys KeySpan, pace Pace) iter.Seq2[*Run, []*undo.Record] {
	return func(yield func(*Run, []*undo.Record) bool) {
		var command Run
		for len(records) > 0 && pace() {
			n := 1
			for n < len(records) && records[n].Index == records[0].Index {
				n++
			}
			command = commandOf(records[:n], keys)
			if command.Size.Requests > 0 && !yield(&command, records[:n]) {
				return
			}
			records = records[n:]
		}
	}
}

func sumOf(records []*undo.Record, keys KeySpan, pace Pace) (sum Run) {
	for command := range commandsOf(records, keys, pace) {
		sum.Add(command)
	}
	return sum
}

func deletedByClient(r *undo.Record) bool {
	return r.Action == undo.Delete || r.Action == undo.DeleteTree
}

// selectPart finds the narrowest change that has what a query selects. The part has everything within the keys that its undo reverts.
func (s *runRecords) selectPart(q RunQuery, pace Pace) {
	var deletions []*undo.Record
	for _, r := range s.records {
		if commandOf([]*undo.Record{r}, q.Keys).Size.Requests == 0 {
			continue
		}
		s.part = append(s.part, r)
		if deletedByClient(r) {
			deletions = append(deletions, r)
		}
	}
	byName := false
	if q.Deletions {
		span := sumOf(deletions, q.Keys, pace).Change
		s.part = slices.DeleteFunc(s.part, func(r *undo.Record) bool { return r.Index < span.First || r.Index > span.Last })
		sweeps := slices.ContainsFunc(deletions, func(r *undo.Record) bool { return r.Sweep != nil })
		byName = span.First < span.Last && len(deletions) < len(s.part) && !sweeps
		if sweeps { // an undo can omit the writes only among deletions by name
			s.part = afterLastWrite(s.part)
		}
	}
	if byName {
		s.part = deletions
	}
	s.partSum = sumOf(s.part, q.Keys, pace)
	s.partSum.Change.Deletions = byName
}

// afterLastWrite returns the records of the commands that follow the last write, and at least those of the last command.
func afterLastWrite(records []*undo.Record) []*undo.Record {
	var from uint64
	for _, r := range records {
		if !deletedByClient(r) {
			from = min(r.Index+1, records[len(records)-1].Index)
		}
	}
	return slices.DeleteFunc(records, func(r *undo.Record) bool { return r.Index < from })
}

func (h History) report(s *runRecords, keys, scope KeySpan, pace Pace) api.KVRun {
	address, _ := s.Author.Address.MarshalText() // it cannot fail, and is empty without an address
	out := api.KVRun{
		KVRunPart: h.reportPart(&s.Run, s.records, scope, pace), Change: s.Change,
		Start: s.Start, End: s.End, Cut: s.cut, Incomplete: h.mayLackChanges(&s.Run),
		Accessor: s.Author.Accessor, Description: s.Author.Description, Node: s.Author.Node, Address: string(address), Name: s.Author.Run,
	}
	if s.partSum.Size == s.Size {
		return out
	}
	if sumOf(s.within(s.partSum.Change), scope, pace).Size == s.partSum.Size {
		keys = scope // the change has no others
	}
	out.Selected = new(h.reportPart(&s.partSum, s.part, keys, pace))
	return out
}

// within returns the records that the undo of a change would revert.
func (s *runRecords) within(change api.ChangeID) []*undo.Record {
	return slices.DeleteFunc(slices.Clone(s.records), func(r *undo.Record) bool { return !isPartOf(change, s.records[0], r) })
}

func (h History) reportPart(sum *Run, records []*undo.Record, keys KeySpan, pace Pace) api.KVRunPart {
	part := api.KVRunPart{KVRunSize: sum.Size, Summary: sum.String()}
	if h.canRevert(records, keys, pace) {
		part.Undo = &api.KVUndo{Change: sum.Change, KVKeys: api.KVKeys{Key: keys.Key, Recurse: keys.Prefix}}
	}
	return part
}

// canRevert reports whether one of the keys, which had no lock, may still be as one of some records has left it.
func (h History) canRevert(records []*undo.Record, keys KeySpan, pace Pace) bool {
	for _, r := range records {
		versions := []Version{r.Version}
		switch {
		case r.Sweep != nil && r.Sweep.Omitted:
			return true
		case r.Sweep != nil:
			versions = r.Sweep.In(keys)
		}
		for i := range versions {
			it, exists := h.v.tree.Get(versions[i].Key)
			remains := exists && h.v.of(it.Modify) == r.Index || !exists && r.Action.Deletes()
			if !pace() || remains && !versions[i].Locked {
				return true
			}
		}
	}
	return h.hasValueAgain(records, pace)
}

// hasValueAgain reports whether a key without a lock has returned to the value of its last write among some records.
func (h History) hasValueAgain(records []*undo.Record, pace Pace) bool {
	seen := map[string]bool{}
	for _, r := range slices.Backward(records) {
		if !pace() {
			return true
		}
		it, exists := h.v.tree.Get(r.Key)
		if !exists || r.Sweep != nil || seen[string(r.Key)] {
			continue
		}
		seen[string(r.Key)] = true
		current := h.v.version(it)
		if !r.Action.Deletes() && !ofSession(&current) && sameContent(&current, h.v.history.Replaced(string(r.Key), r.Index, pace)) {
			return true
		}
	}
	return false
}

// mayLackChanges reports whether the history has lost changes of a run's keys since the pause before it.
func (h History) mayLackChanges(r *Run) bool {
	before := micros(r.Start.Add(-RunPause))
	if r.restores {
		before = micros(r.Start.Add(-time.Microsecond))
	}
	mayHaveExpired := timeOf(h.v.history.Clock()).Sub(r.Start) > longRun // otherwise the history is new
	return slices.ContainsFunc(h.v.history.Gaps(undo.Query{Span: r.Keys, At: before, Changes: true}), func(g undo.Gap) bool {
		return g.Cause == undo.Evicted || g.Cause == undo.Purged || g.Cause == undo.NotStarted && mayHaveExpired
	})
}
