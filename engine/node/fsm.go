// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
)

// fsm is the state machine as raft sees it. Raft calls Apply, Snapshot and
// Restore from one goroutine.
type fsm struct {
	p *partition
}

var _ raft.FSM = (*fsm)(nil)

// Apply implements raft.FSM. It answers the commands of an entry that this
// node made; the value that it returns is for the reaper alone.
func (f *fsm) Apply(log *raft.Log) any {
	defer f.p.fresh.applied.Store(log.Index)
	if verify.IsCheckpoint(log) {
		f.p.checks.Passed()
		return nil
	}
	if marker := f.p.hashes.observe(log); marker {
		return nil
	}
	f.p.compactor.Applied(log)
	results, err := f.p.delays.apply(f.p.machine, log.Data)
	if err != nil {
		// Raft has no way to hear of this: it would go on and acknowledge
		// entries that are not applied. The node ends instead.
		f.p.fail(fmt.Errorf("applying log entry %d: %w", log.Index, err))
		return err
	}
	f.p.co.settle(log.Data, results)
	f.p.noticeSettings()
	return results
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.p.machine.Err(); err != nil {
		return nil, err
	}
	return f.p.compactor.Snapshot(f.p.machine), nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	if err := f.p.compactor.Restore(f.p.machine, r); err != nil {
		return err
	}
	f.p.delays.timers.Start(f.p.machine.LockDelays()...)
	f.p.checks.Restored()
	f.p.resetInspection()
	f.p.hashes.restored()
	f.p.noticeSettings()
	return nil
}
