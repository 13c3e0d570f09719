// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
)

// fsm adapts the state machine to raft, which calls Apply, Snapshot and Restore from one goroutine.
type fsm struct {
	r *Replica
}

var _ raft.FSM = (*fsm)(nil)

// Apply implements raft.FSM. It replies to the commands of an entry that this node built. Only the coalescer's reaper uses
// the return value.
func (f *fsm) Apply(log *raft.Log) any {
	f.r.trans.Committed()
	defer f.r.fresh.applied.Store(log.Index)
	if verify.IsCheckpoint(log) {
		f.r.checkpoints.Passed()
		return nil
	}
	// A stopped state machine lacks entries, so its hash would get the server quarantined.
	if o := f.r.hooks.observer; o != nil && f.r.machine.Err() == nil && o.Observe(log) {
		return nil
	}
	f.r.compactor.Applied(log)
	results, err := f.r.machine.Apply(log.Data)
	if err != nil {
		// Raft ignores this error and would acknowledge entries that are not applied, so the node fails instead.
		f.r.Fail(fmt.Errorf("applying log entry %d: %w", log.Index, err))
		return err
	}
	f.r.hooks.applied(log, f.r.machine.Commands(), f.r.machine.Notices())
	f.r.coalescer.complete(log.Data, results)
	f.r.checkSettings()
	return results
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.r.machine.Err(); err != nil {
		return nil, err
	}
	return f.r.compactor.Snapshot(f.r.machine), nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(in io.ReadCloser) error {
	if err := f.r.compactor.Restore(f.r.machine, in); err != nil {
		return err
	}
	f.r.checkpoints.Restored()
	f.r.resetInspection()
	f.r.hooks.restored()
	f.r.checkSettings()
	return nil
}
