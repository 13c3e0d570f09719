// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Aborted is the result of Abort.
type Aborted struct {
	Keys    int `json:"deleted_keys"`
	Objects int `json:"deleted_objects"`
	// KeptTokens are the accessors of copied tokens that remain.
	KeptTokens []string `json:"kept_tokens"`
	// Unchecked says why the fence of a move may still be in the files of Consul's servers. The caller of Abort sets it.
	Unchecked string `json:"fence_unchecked,omitempty"`
}

// Abort deletes what an incomplete migration has created, and opens the target to clients. Keys and objects that the
// migration has overwritten keep their new values. Copied management tokens remain, because one of them may have
// replaced a token of the target that had the same secret.
func Abort(ctx context.Context, t Target, info Info) (Aborted, error) {
	done := Aborted{KeptTokens: []string{}}
	if info.Pending == nil {
		return done, &problem.Cause{What: "nothing was changed", Why: "no migration into this cluster is in progress", Next: "Check the address."}
	}
	if phase := info.Move.Phase; phase.Active() && phase != migrateproto.Preparing {
		return done, &problem.Cause{What: "nothing was changed", Why: "Consul may be fenced", Next: "Run holdfast migrate -switch -reverse first."}
	}
	pending, err := t.Begin(ctx, migrateproto.Begin{Source: info.Pending.Source, Run: info.Pending.Run})
	if err != nil {
		return done, err
	}
	if info.Move.Phase.Active() {
		if err := t.Apply(ctx, &migrateproto.Changes{Run: pending.Run, EndSessions: true}); err != nil {
			return done, err
		}
	}
	out := newKeyWriter(ctx, t, pending.Run)
	err = out.close(t.Keys(ctx, func(k *migrateproto.Key) error {
		if k.CreateIndex <= pending.KeyIndex {
			return nil
		}
		done.Keys++
		return out.delete(string(k.Name))
	}))
	if err != nil {
		return done, err
	}
	tables, err := t.Tables(ctx)
	if err != nil {
		return done, err
	}
	all := portable(tables.Objects, true, time.Now())
	created, needed := func(o *migrateproto.Object) bool { return o.CreateIndex > pending.ObjectIndex }, all.needed(info.TokenHash)
	for i := range all {
		if o := &all[i]; o.Token != nil && created(o) && (needed[o.Folded()] || manages(o.Token.Policies)) {
			needed[o.Folded()], done.KeptTokens = true, append(done.KeptTokens, o.ID)
		}
	}
	plan := planObjects(nil, all, &consent{copied: created, needed: needed})
	done.Objects = len(plan.delete)
	if err := writeObjects(ctx, t, pending.Run, plan); err != nil {
		return done, err
	}
	return done, t.Complete(ctx, migrateproto.Complete{Run: pending.Run})
}
