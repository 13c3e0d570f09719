// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
)

// Catalog implements feature.Replica. The leader only reports how recent its tables are, so a response of any size
// is read locally.
func (r *Replica) Catalog(ctx context.Context, c contract.Consistency) (kv.Catalog, contract.Meta, error) {
	q := kv.Query{Kind: kv.QueryCatalog}
	last, err := r.readCatalogIndex(ctx, c)
	if err != nil {
		return kv.Catalog{}, contract.Meta{}, err
	}
	if catalog := r.machine.Catalog(); last.index <= 1 || catalog.Index(q) >= last.index { // 1 stands for no change
		return catalog, last.meta, nil
	}
	bound, cancel := context.WithTimeout(ctx, r.opts.RetryWindow)
	defer cancel()
	for err == nil && r.machine.Catalog().Index(q) < last.index { // Wait may return early
		_, err = r.machine.Wait(bound, q, last.index-1)
	}
	switch {
	case err == nil:
	case ctx.Err() != nil:
		err = ctx.Err()
	case r.leaderInfo.Load().Addr == "":
		err = contract.ErrNoLeader
	default:
		err = fmt.Errorf("%w: it lacks the latest changes of the catalog: retry, or use another node", contract.ErrNotReady)
	}
	return r.machine.Catalog(), contract.LeaderMeta(r.machine.Index()), err
}

type catalogRead struct {
	index uint64
	meta  contract.Meta
}

// readCatalogIndex returns the catalog's index in a consistency mode. Concurrent reads share their requests to the leader,
// because one change can wake thousands of blocking queries.
func (r *Replica) readCatalogIndex(ctx context.Context, c contract.Consistency) (catalogRead, error) {
	read := func() (catalogRead, error) {
		a, meta, err := r.Read(ctx, kv.Query{Kind: kv.QueryCatalog}, c)
		return catalogRead{a.Index, meta}, err
	}
	switch {
	case c == contract.Stale || r.leaderInfo.Load().Self: // a leader has a lease, or shares its confirmations
		return read()
	case c == contract.Consistent:
		return r.catalogReads.consistent.Do(ctx, read)
	}
	return r.catalogReads.leader.Do(ctx, read)
}

// Snapshot implements feature.Replica. It reads no disk, except for a stale snapshot on a server that has had no
// leader since it started.
func (r *Replica) Snapshot(ctx context.Context, c contract.Consistency) (s feature.Snapshot, err error) {
	if err := r.serving(ctx, contract.Default); err != nil { // the local state is checked below
		return s, err
	}
	if !r.Running() || r.fresh.startedEmpty.Load() && !lineage.Servers(r.running.Servers()).Has(raft.ServerID(r.id)) {
		return s, contract.ErrNotMember
	}
	s = feature.Snapshot{State: r.machine, KnownLeader: c != contract.Stale || r.leaderInfo.Load().Addr != ""}
	switch {
	case c != contract.Stale:
		err = r.awaitLeaderState(ctx)
	case s.KnownLeader:
		err = r.readable(ctx)
	case r.fresh.caughtUp.Load():
		s.Unapplied = r.raft.LastIndex() - r.raft.AppliedIndex()
	default: // a restarted server without a majority
		s.State, s.Replayed, err = r.replay(ctx)
	}
	if s.Term = r.raft.CurrentTerm(); c == contract.Stale {
		s.LastContact = r.lastContact()
	}
	return s, err
}

// Compact takes a raft snapshot. With purge, it also deletes all entries that the snapshot covers, except the last one of
// the log. The replica must be running.
func (r *Replica) Compact(purge bool) error {
	if purge {
		return r.compactor.Purge(r.raft, r.running.Reload, r.Wait)
	}
	return r.Wait(r.raft.Snapshot())
}

// awaitLeaderState waits until this server has every change that was acknowledged before the call.
func (r *Replica) awaitLeaderState(ctx context.Context) error {
	// No key has an empty name, and for a missing key the leader returns the index of the last change of any key.
	last, _, err := r.Read(ctx, kv.Query{Kind: kv.QueryGet}, contract.Consistent)
	if err == nil && last.Index == 1 { // 1 is also the index of an unchanged state
		last, _, err = r.Read(ctx, kv.Query{Kind: kv.QueryKeys}, contract.Consistent)
		if !last.Found {
			last.Index = 0
		}
	}
	if err != nil {
		return err
	}
	if _, _, err := r.Catalog(ctx, contract.Consistent); err != nil {
		return err
	}
	return r.Await(ctx, func() bool { return r.fresh.caughtUp.Load() && r.machine.Index() >= last.Index })
}

// replay builds a separate state machine from the latest snapshot and the whole log, as a recovery with this server
// alone would. The last entries may never have been committed. It returns how many entries followed the snapshot.
func (r *Replica) replay(ctx context.Context) (m *kv.StateMachine, entries uint64, err error) {
	m = kv.New()
	term := r.raft.CurrentTerm()
	list, err := r.snapshots.List() // newest first
	if err != nil {
		return nil, 0, err
	}
	var from uint64
	if len(list) > 0 {
		_, in, err := r.snapshots.Open(list[0].ID)
		if err != nil {
			return nil, 0, err
		}
		if err := errors.Join(m.Restore(in), in.Close()); err != nil {
			return nil, 0, err
		}
		from = list[0].Index
	}
	last, err := r.opts.Log.LastIndex()
	if err != nil {
		return nil, 0, err
	}
	for i := from + 1; i <= last; i++ {
		var e raft.Log
		err := errors.Join(ctx.Err(), r.opts.Log.GetLog(i, &e))
		if err == nil && e.Type == raft.LogCommand && !verify.IsCheckpoint(&e) {
			_, err = m.Apply(e.Data)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("replaying log entry %d: %w", i, err)
		}
		entries++
	}
	// A leader that appeared meanwhile may have replaced entries, and an empty state is not a useful backup.
	if r.leaderInfo.Load().Addr != "" || r.raft.CurrentTerm() != term || m.Index() == 0 {
		return nil, 0, r.errCatchingUp()
	}
	return m, entries, nil
}
