// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
)

// loopPause is the longest time between two deletions of a loop, in microseconds. The bursts of the timeline have the same.
const loopPause = 5_000_000

// A Deletion is a command or transaction that has deleted keys, or a loop of them.
type Deletion struct {
	Change api.ChangeID
	// Wider means that the undo must be limited to the requested keys: the deleted prefix is shorter, or the range may include other
	// work of the token.
	Wider bool
}

// LatestDeletion returns the latest deletion by a client among keys, apart from those of locks. ok is false if there is none, or if
// all its keys exist again.
//
// A loop is a series of commands of one token, each of which has deleted some of the keys, and has written none.
func (h History) LatestDeletion(keys KeySpan, pace Pace) (d Deletion, ok bool) {
	if !h.Enabled() {
		return d, false
	}
	var earliest *undo.Record // of the deletion so far
	for rest := h.v.history.After(keys, 0, pace); len(rest) > 0 && pace(); {
		var command []*undo.Record
		rest, command = cutLastCommand(rest)
		r := command[0]
		removed, missing := h.removals(command, keys, pace)
		writes := slices.ContainsFunc(command, func(r *undo.Record) bool { return !deletedByClient(r) })
		switch {
		case earliest == nil && !removed, earliest != nil && earliest.Author.Writer() != r.Author.Writer():
			continue
		case earliest == nil:
			d.Change = api.ChangeAt(r.Index)
			d.Wider = slices.ContainsFunc(command, func(r *undo.Record) bool { return !keys.Contains(r.Span()) })
		case writes || earliest.Time-r.Time > loopPause:
			return d, ok
		default:
			d.Change.First, d.Wider = r.Index, true
		}
		earliest, ok = r, ok || missing
		if writes {
			break
		}
	}
	return d, ok
}

func cutLastCommand(records []*undo.Record) (rest, command []*undo.Record) {
	start := len(records) - 1
	for start > 0 && records[start-1].Index == records[start].Index {
		start--
	}
	return records[:start], records[start:]
}

func deletedByClient(r *undo.Record) bool {
	return r.Action == undo.Delete || r.Action == undo.DeleteTree
}

// removals reports whether a client's command has deleted some of the keys that had no lock, and whether one of them is still missing.
func (h History) removals(command []*undo.Record, keys KeySpan, pace Pace) (removed, missing bool) {
	for _, r := range command {
		versions := []Version{r.Version}
		switch {
		case !deletedByClient(r):
			continue
		case r.Sweep != nil && r.Sweep.Omitted:
			return true, true
		case r.Sweep != nil:
			versions = r.Sweep.In(keys)
		}
		for i := 0; i < len(versions) && pace(); i++ {
			if versions[i].Locked {
				continue
			}
			removed = true
			if _, exists := h.v.tree.Get(versions[i].Key); !exists {
				return true, true
			}
		}
	}
	return removed, false
}
