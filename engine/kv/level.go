// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// The format levels, which package formatlevel defines and describes. A new level needs no constant here.
const (
	loadLevel    = formatlevel.V2
	sessionLevel = formatlevel.V3
	catalogLevel = formatlevel.V4
	objectLevel  = formatlevel.V5

	// strictLevel is the level from which replicas are byte-equal and the state machine enforces
	// lock delays. Below it, entries are applied exactly as earlier releases apply them.
	strictLevel = formatlevel.V6

	// watchLevel is the level from which the index of a list ignores the eviction of tombstones, and follows permissions.
	watchLevel = formatlevel.V12

	// historyLevel is the level from which a partition can have a history of its keys.
	historyLevel = formatlevel.V14

	// revertLevel is the level from which restores of keys are planned outside the state machine.
	revertLevel = formatlevel.V16
)

// LatestLevel returns the newest level that this binary supports.
func LatestLevel() uint64 { return formatlevel.Latest }

// Level returns the lowest level at which the operation may be written. It is formatlevel.V1 for 0, and the latest level for
// any other unknown operation.
func (o Op) Level() uint64 {
	if o > maxOp {
		return LatestLevel()
	}
	return max(formatlevel.V1, opDefs[o].level)
}

func (c *Command) validateLevel() error {
	if c.Index < formatlevel.V1 || c.Index > LatestLevel() {
		return fmt.Errorf("%w: unknown level %d, this binary supports %d to %d", ErrInvalid, c.Index, formatlevel.V1, LatestLevel())
	}
	return c.validateValue()
}

// raise applies OpLevel.
func (t *txn) raise(f *frame, _ *Result) {
	level := f.index
	if t.level < strictLevel && level >= strictLevel {
		// Replicas may hold different tombstones and floors. None of those is above the last change of any key, so this
		// makes them equal without lowering an index.
		t.stone = newTombstones(t.changed)
	}
	if t.level < catalogLevel && level >= formatlevel.V9 {
		// The partition has never had a catalog or ACLs, so a strict default cannot lock out any client.
		t.settings.Founded = level
		if t.changed > 0 { // it has had keys, whose clients the defaults of watchLevel would affect
			t.settings.Founded = min(level, watchLevel-1)
		}
	}
	t.level = max(t.level, level)
	if t.level >= sessionLevel {
		t.index = max(t.index, 1) // clients block on index 1 for the first key, so no key may have it
	}
}

// Level returns the partition's level.
func (m *StateMachine) Level() uint64 { return m.state.Load().Level() }

// Level returns the level of the state.
func (v *state) Level() uint64 { return max(formatlevel.V1, v.level) }

// Level returns the level of the state from which the catalog was read.
func (c Catalog) Level() uint64 { return c.v.Level() }
