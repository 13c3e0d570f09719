// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"bytes"
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
)

// Ceded is the set of a resource's keys that another resource seems to have adopted. A refresh copies the new version into the
// state, and would thereby erase the only evidence. The private state therefore keeps the set, until the resource writes the key.
type Ceded map[string]bool

const cededKey = "ceded"

// LoadCeded returns the set in a private state.
func LoadCeded(ctx context.Context, from private.State, ds *diag.Diagnostics) Ceded {
	c, _ := private.Load[Ceded](ctx, from, cededKey, ds)
	return c
}

// Save writes the set to a private state.
func (c Ceded) Save(ctx context.Context, to private.State, ds *diag.Diagnostics) {
	if len(c) == 0 {
		ds.Append(to.SetKey(ctx, cededKey, nil)...)
		return
	}
	private.Store(ctx, to, cededKey, c, ds)
}

// AfterRefresh returns the set once a refresh has found the current keys. If one key of a prefix was adopted, the keys that were
// added or changed count as those of its new owner too.
func (c Ceded) AfterRefresh(had map[string]Held, current ...api.KVPair) Ceded {
	next := Ceded{}
	for _, pair := range current {
		h := had[pair.Key]
		if h.adopted(pair, c[pair.Key]) {
			next[pair.Key] = true
		}
	}
	if len(next) == 0 {
		return next
	}
	for _, pair := range current {
		if h := had[pair.Key]; h.Undeclared || pair.ModifyIndex > h.Index {
			next[pair.Key] = true
		}
	}
	return next
}

// adopted reports whether another resource seems to have adopted a key. The parameter ceded is the verdict of the last refresh.
// A wrong guess only leaves a key behind, with a warning.
func (h Held) adopted(pair api.KVPair, ceded bool) bool {
	switch {
	case h.Undeclared, h.Index == 0: // it is new to the state
		return false
	case pair.CreateIndex > h.Index: // unlike a restore, an adoption writes the key after it has created it again
		return pair.ModifyIndex > pair.CreateIndex
	}
	rewritten := pair.ModifyIndex > h.Index && (h.Hidden || bytes.Equal(h.Data, pair.Value))
	return ceded || rewritten && pair.LockIndex == 0 // a lock also changes only the version
}

// recreation returns the transaction that gives a key a new CreateIndex, which later writes keep. No reader sees the key absent.
// It returns nil for a value that does not fit, and for the key of a lock: its session would lose it, and its LockIndex, which
// clients use as a fencing token, would start again.
func recreation(pair api.KVPair) []api.TxnOp {
	txn := []api.TxnOp{
		{Verb: api.VerbCheckIndex, Key: pair.Key, Index: pair.ModifyIndex}, // a deletion also succeeds if the key is missing
		{Verb: api.VerbDeleteCAS, Key: pair.Key, Index: pair.ModifyIndex},
		Value{Keep: true}.replacing(api.KVPair{Key: pair.Key, Value: pair.Value, Flags: pair.Flags}),
	}
	if pair.Held() || pair.IsLock() || pair.LockIndex > 0 || len(transactions(txn)) > 1 {
		return nil
	}
	return txn
}

// AfterUpdate returns the set without the keys that an update has written or dropped.
func (c Ceded) AfterUpdate(had map[string]Held, result Result) Ceded {
	next := maps.Clone(c)
	maps.DeleteFunc(next, func(key string, _ bool) bool { return result.Versions[key] != had[key].Index })
	return next
}
