// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// keyReads has the requests for the index of the leader's keys, for the modes Default and Consistent.
type keyReads struct{ leader, consistent memo.Rounds[uint64] }

// Keyspace returns this server's keys in a consistency mode. See authz.KeyReader.
func (r *Replica) Keyspace(ctx context.Context, prefix string, c contract.Consistency, maxLag time.Duration) (kv.Keyspace, contract.Meta, error) {
	if err := r.serving(ctx, c); err != nil {
		return kv.Keyspace{}, contract.Meta{}, err
	}
	if meta, ok := r.localMeta(c); ok {
		return r.machine.Keyspace(), meta, nil
	}
	index, err := r.leaderKeyIndex(ctx, c)
	if err != nil {
		return kv.Keyspace{}, contract.Meta{}, err
	}
	if err := r.awaitKeys(ctx, maxLag, func() bool { return r.machine.Index() >= index }); err != nil {
		return kv.Keyspace{}, contract.Meta{}, err
	}
	// A follower can apply a change before the leader does. It must not return that change yet, or a later read at the leader
	// could return older data.
	keys := r.machine.Keyspace()
	if changed := keys.Index(prefix); changed > max(index, 1) && !r.leaderInfo.Load().Self {
		timeout := r.awaitKeys(ctx, maxLag, func() bool {
			index, err = r.leaderKeyIndex(ctx, c)
			return err != nil || index >= changed
		})
		if err := cmp.Or(err, timeout); err != nil {
			return kv.Keyspace{}, contract.Meta{}, err
		}
	}
	return keys, contract.LeaderMeta(r.machine.Index()), nil
}

// awaitKeys is like awaitState, but reports ErrNotReady during an election too. maxLag may be shorter than an election, and the
// caller can still forward its request to the next leader.
func (r *Replica) awaitKeys(ctx context.Context, maxLag time.Duration, met func() bool) error {
	err := r.awaitState(ctx, maxLag, met)
	if errors.Is(err, contract.ErrNoLeader) {
		return fmt.Errorf("%w: partition %q lags behind its last leader: retry, or use another node", contract.ErrNotReady, r.name)
	}
	return err
}

// leaderKeyIndex returns an index that the leader has reached, and after which it has changed no key. Concurrent reads share
// their requests, because one change can wake thousands of blocking queries.
func (r *Replica) leaderKeyIndex(ctx context.Context, c contract.Consistency) (uint64, error) {
	read := func() (uint64, error) {
		// No key has an empty name, and for that name the leader returns the index of the last change of any key.
		last, _, err := r.Read(ctx, kv.Query{Kind: kv.QueryGet}, c)
		if err == nil && last.Index == 1 && r.machine.Index() == 0 { // 1 is also the index of an unchanged state
			if last, _, err = r.Read(ctx, kv.Query{Kind: kv.QueryKeys}, c); last.Index == 1 && !last.Found {
				last.Index = 0
			}
		}
		return last.Index, err
	}
	switch {
	case r.leaderInfo.Load().Self: // a leader shares its confirmations
		return read()
	case c == contract.Consistent:
		return r.keyReads.consistent.Do(ctx, read)
	}
	return r.keyReads.leader.Do(ctx, read)
}
