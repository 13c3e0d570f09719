// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"errors"
	"sort"

	"github.com/hashicorp/raft"
)

// Load reads the outline from the log, the newest snapshot and the file. Call it before raft starts, with the stored term.
// After an error the tracker works with what it could read.
//
// The file counts only as far as the log confirms it. A leader applies entries before they are on its own disk, and a
// recovery may then continue without them.
func (t *Tracker) Load(file File, log raft.LogStore, snapshots raft.SnapshotStore, term uint64) error {
	list, err := snapshots.List() // newest first
	if err != nil {
		return err
	}
	var stored Outline
	if len(list) > 0 {
		stored = stored.extend(Span{Term: list[0].Term, First: list[0].Index, Last: list[0].Index})
	}
	index := stored.end()
	stored, logErr := extendFrom(stored, log)
	saved, fileErr := file.read()
	if saved.log.contradicts(stored, saved.log.end()) {
		saved = record{}
	}
	index = max(index, saved.log.shared(stored))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.log = saved.log.truncate(index).extend(stored...)
	t.mu.applied = index
	t.mu.term = max(term, saved.term)
	return errors.Join(logErr, fileErr)
}

// extendFrom adds the entries of a log that follow an outline. It finds the end of each term by bisection.
func extendFrom(o Outline, log raft.LogStore) (Outline, error) {
	last, err := log.LastIndex()
	for next := o.end() + 1; next <= last && err == nil; {
		var e raft.Log
		if err := log.GetLog(next, &e); err != nil {
			return o, err
		}
		s := spanOf(&e)
		s.Last += uint64(sort.Search(int(last-next), func(i int) bool {
			if err == nil {
				err = log.GetLog(next+1+uint64(i), &e)
			}
			return err != nil || e.Term != s.Term
		}))
		o = o.extend(s)
		next = s.Last + 1
	}
	return o, err
}
