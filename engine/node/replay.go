// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
)

// replay builds a separate state machine from the latest snapshot and the whole log, as a recovery with this server
// alone would. The last entries may never have been committed. It returns how many entries followed the snapshot.
func (p *partition) replay(ctx context.Context) (m *kv.StateMachine, entries uint64, err error) {
	m = kv.New()
	term := p.raft.CurrentTerm()
	list, err := p.snapshots.List() // newest first
	if err != nil {
		return nil, 0, err
	}
	var from uint64
	if len(list) > 0 {
		_, r, err := p.snapshots.Open(list[0].ID)
		if err != nil {
			return nil, 0, err
		}
		if err := errors.Join(m.Restore(r), r.Close()); err != nil {
			return nil, 0, err
		}
		from = list[0].Index
	}
	last, err := p.logs.LastIndex()
	if err != nil {
		return nil, 0, err
	}
	for i := from + 1; i <= last; i++ {
		var e raft.Log
		err := errors.Join(ctx.Err(), p.logs.GetLog(i, &e))
		if err == nil && e.Type == raft.LogCommand && !verify.IsCheckpoint(&e) {
			_, err = m.Apply(e.Data)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("replaying log entry %d: %w", i, err)
		}
		entries++
	}
	// A leader that appeared meanwhile may have replaced entries. And an empty state is no backup.
	if p.view.Load().addr != "" || p.raft.CurrentTerm() != term || m.Index() == 0 {
		return nil, 0, p.errCatchingUp()
	}
	return m, entries, nil
}
