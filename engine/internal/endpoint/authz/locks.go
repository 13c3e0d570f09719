// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"iter"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A Lock is a key and its lock delay, in one state.
type Lock struct {
	// Entry is nil if the key does not exist.
	Entry *kv.Entry
	// Delay is the whole length of the delay that applies, or 0.
	Delay time.Duration
	// Since is kv.Keyspace.LockedSince.
	Since time.Time
}

// Lock returns the state of a key that the caller may read. maxLag is as for KeyReader.Keyspace.
func (g *Guard) Lock(ctx context.Context, partition, key string, c contract.Consistency, maxLag time.Duration) (Lock, error) {
	authorize := func() error {
		id, err := g.reader(ctx, c)
		if err != nil {
			return err
		}
		return id.Check(aclrules.Key, key, aclrules.Read)
	}
	if err := authorize(); err != nil {
		return Lock{}, err
	}
	all, _, err := g.backend.Keyspace(ctx, partition, key, c, maxLag)
	if err != nil {
		return Lock{}, err
	}
	if err := authorize(); err != nil { // by catching up, the node may have learned of other rules
		return Lock{}, err
	}
	l := Lock{Delay: all.LockDelay(key), Since: all.LockedSince(key)}
	if found := all.Get(key).Entries; len(found) > 0 {
		l.Entry = &found[0]
	}
	return l, nil
}

// Locks returns the locks on the readable keys, in order. It calls visit before each lock, hidden or not, and stops if that
// returns false.
func (v *ReadableKeys) Locks(visit func() bool) iter.Seq[api.HeldLock] {
	return func(yield func(api.HeldLock) bool) {
		for lock := range v.all.Locks(v.prefix) {
			if !visit() {
				return
			}
			readable := !v.filter.Restricts() || v.filter.Allows(lock.Key)
			if readable && !yield(lock) {
				return
			}
		}
	}
}
