// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A replay builds the state of one partition, and fills in its report.
type replay struct {
	*Partition
	machine   *kv.StateMachine
	log       remains.Log
	snapshots []raftlog.StoredSnapshot // the newest first
	self      raft.ServerID            // empty if it is unknown

	servers   []raft.Server // as of Entry; empty if they are unknown
	committed uint64        // the last entry that is known to be committed
}

// restore loads the newest snapshot that is intact, if there is one.
func (r *replay) restore() error {
	for _, s := range r.snapshots {
		if err := r.note(s.MetaErr); err != nil {
			return err
		}
		err := s.Restore(r.machine)
		if err == nil {
			r.Snapshot = s.Index
			r.Entry, r.Term, r.Time = s.Index, s.Term, s.Taken.UTC()
			r.servers = s.Configuration.Servers
			return nil
		}
		if err := r.note(err); err != nil {
			return err
		}
	}
	return nil
}

// run applies the entries after the snapshot up to the first unusable one, and describes the rest.
func (r *replay) run(ctx context.Context) error {
	r.committed = r.Snapshot
	// A start replaces a lost log with an empty one, which looks intact.
	r.EndKnown = r.log.EndKnown && r.log.Last >= r.Snapshot
	r.Unverified = r.log.Unverified
	last := r.Snapshot
	if !r.superseded() {
		if err := r.applyAll(ctx); err != nil {
			return err
		}
		last = max(r.Entry, r.log.Last)
	}
	if err := r.survey(ctx, last); err != nil {
		return err
	}
	if len(r.snapshots) > 0 { // a damaged snapshot may be ahead of the log
		r.lose(after(last, r.snapshots[0].Index))
		last = max(last, r.snapshots[0].Index)
	}
	r.Missing = after(r.Entry, last)
	r.Unconfirmed = after(r.committed, r.Entry)
	r.Index = r.machine.Index()
	r.Keys = r.machine.Keys()
	return nil
}

// superseded reports whether the snapshot came from a leader, and was about to replace the log.
func (r *replay) superseded() bool {
	var e raft.Log
	return r.Snapshot > 0 && !r.Unverified && r.log.GetLog(r.Snapshot, &e) == nil && e.Term != r.Term
}

func (r *replay) applyAll(ctx context.Context) error {
	for ctx.Err() == nil {
		var e raft.Log
		err := r.log.GetLog(r.Entry+1, &e)
		if err == nil {
			err = r.apply(&e)
		}
		if err != nil {
			return r.noteLost(err)
		}
	}
	return ctx.Err()
}

// noteLost is note for the error of an entry.
func (r *replay) noteLost(err error) error {
	if errors.Is(err, raft.ErrLogNotFound) {
		return nil
	}
	return r.note(err)
}

// follows reports whether e continues the applied entries. Two entries of one term come from one leader's log, so that is proof
// even at a seam.
func (r *replay) follows(e *raft.Log) bool {
	contradicts := func(s raftlog.StoredSnapshot) bool { return s.Index == e.Index && s.Term != e.Term }
	if e.Term < r.Term || slices.ContainsFunc(r.snapshots, contradicts) {
		return false
	}
	return e.Term == r.Term || r.Entry == 0 || !slices.Contains(r.log.Seams, e.Index)
}

func (r *replay) apply(e *raft.Log) error {
	if !r.follows(e) {
		return vfs.Corrupt(r.Dir, "nothing shows that entry %d of term %d continues entry %d of term %d", e.Index, e.Term, r.Entry, r.Term)
	}
	switch {
	case e.Type == raft.LogConfiguration:
		r.servers = serversOf(e)
	case hasCommands(e):
		if _, err := r.machine.Apply(e.Data); err != nil {
			return r.undecodable(e, err)
		}
		r.machine.TakeEnded()
	}
	r.Entry, r.Term = e.Index, e.Term
	if !e.AppendedAt.IsZero() {
		r.Time = e.AppendedAt.UTC()
	}
	// Raft does not store its commit index. A snapshot has only committed entries, and a single server is its own majority.
	alone := len(r.servers) == 1 && r.servers[0].ID == r.self
	if alone || slices.ContainsFunc(r.snapshots, func(s raftlog.StoredSnapshot) bool { return s.Index == e.Index }) {
		r.committed = e.Index
	}
	return nil
}

func (r *replay) undecodable(e *raft.Log, err error) error {
	if errors.Is(err, kv.ErrVersion) && !r.Unverified {
		return fmt.Errorf("entry %d: %w", e.Index, err)
	}
	return vfs.Corrupt(r.Dir, "entry %d: %w", e.Index, err)
}

func hasCommands(e *raft.Log) bool { return e.Type == raft.LogCommand && !verify.IsCheckpoint(e) }

// serversOf returns nil for a damaged configuration, on which raft.DecodeConfiguration would panic.
func serversOf(e *raft.Log) []raft.Server {
	var c raft.Configuration
	if codec.NewDecoderBytes(e.Data, &codec.MsgpackHandle{}).Decode(&c) != nil {
		return nil
	}
	return c.Servers
}

// survey reads the entries up to last that were not applied.
func (r *replay) survey(ctx context.Context, last uint64) error {
	first := max(r.Entry+1, r.log.First)
	r.lose(after(r.Entry, min(first-1, last)))
	for index := first; index <= last && ctx.Err() == nil; index++ {
		err := r.listChanges(index)
		if err != nil {
			r.lose(Range{First: index, Last: index})
		}
		if err := r.noteLost(err); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (r *replay) listChanges(index uint64) error {
	var e raft.Log
	err := r.log.GetLog(index, &e)
	if err != nil || !hasCommands(&e) {
		return err
	}
	changes, err := changesOf(index, e.Data)
	if err != nil {
		return r.undecodable(&e, err)
	}
	r.Changes = append(r.Changes, changes...)
	return nil
}
