// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/applied"
)

// Lost receives the entries that this server has applied and a leader lacks. The replica accepts no entries from then on, and
// the receiver must quarantine it.
func (r *Replica) Lost() <-chan applied.Loss { return r.applied.Lost() }

func (r *Replica) appliedFile() applied.File { return applied.File{Dir: r.opts.Log.Dir, Server: r.id} }

// loadApplied reads what earlier processes have applied. Raft reads the same term and entries next, and fails if it cannot.
func (r *Replica) loadApplied() error {
	term, _ := r.opts.Log.GetUint64([]byte(raftkey.CurrentTerm))
	err := r.applied.Load(r.appliedFile(), r.opts.Log, r.snapshots, term)
	if errors.Is(err, applied.ErrUnread) {
		return err
	}
	if err != nil {
		r.log.Warn("could not determine all entries that this server applied before it started", "error", err)
	}
	return nil
}
