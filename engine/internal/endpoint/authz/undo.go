// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// UndoRight is the right of the routes whose keys follow from the history or from the body.
var UndoRight = perData(func(id *acl.Identity, f *forwarded) error {
	if f.Method == http.MethodGet && f.URL.Query().Has("forecast") {
		return id.CheckAll(aclrules.Key, f.rest, aclrules.Write)
	}
	return id.Check(aclrules.Operator, "", aclrules.Read)
})

// errForeignKeys names no key, because the token may not know of it.
var errForeignKeys = fmt.Errorf("%w: the token lacks permission 'key:write' on some keys of the change. To undo a part of it, add a prefix", acl.ErrDenied)

// mayRevert authorizes a kv.OpStage or a kv.OpRevert. Only its sender knows the name of a stage.
func mayRevert(id *acl.Identity, cmd *kv.Command) error {
	r, err := cmd.Revert()
	err = cmp.Or(id.Check(aclrules.Operator, "", aclrules.Read), err)
	if err == nil && r.Guard != nil { // its refusal names a key
		err = mayUseHistory(id, r.Guard.Keys, aclrules.Read)
	}
	for i := 0; err == nil && i < len(r.Edits); i++ {
		err = id.Check(aclrules.Key, string(r.Edits[i].Key), aclrules.Write)
	}
	return err
}

// AdmitStage authorizes a stage that the caller fills itself.
func (g *Guard) AdmitStage(ctx context.Context, keys kv.KeySpan) error {
	id, err := g.Identity(ctx)
	if err != nil {
		return err
	}
	return mayUseHistory(id, keys, aclrules.Read)
}

// StageYields reports whether the caller's first attempt yields to an active stage. It does unless it may write all keys.
func (g *Guard) StageYields(ctx context.Context) bool {
	id, err := g.Identity(ctx)
	return err != nil || !id.MayAll(aclrules.Key, "", aclrules.Write)
}

// An UndoPlanner plans undos on one state, for one caller.
type UndoPlanner struct {
	id      *acl.Identity
	history kv.History
	keys    kv.KeySpan
}

// Index returns the index of the state.
func (p *UndoPlanner) Index() uint64 { return p.history.Index() }

// UndoPlanner returns the planner for the changes within keys.
func (g *Guard) UndoPlanner(ctx context.Context, partition string, keys kv.KeySpan, c contract.Consistency) (p UndoPlanner, m contract.Meta, err error) {
	p.keys = keys
	p.history, m, err = g.history(ctx, partition, keys, c, func(id *acl.Identity) error {
		p.id = id
		if keys.Key != "" { // otherwise the responses for longer and longer prefixes would spell out a name
			return mayUseHistory(id, keys, aclrules.Read)
		}
		return id.Check(aclrules.Operator, "", aclrules.Read)
	})
	return p, m, err
}

// Plan fails unless the caller may write all keys that would change. It removes the other names that the caller may not know.
func (p *UndoPlanner) Plan(change api.ChangeID, pace kv.Pace) (kv.Plan, error) {
	forbidden := func(key string) bool { return !pace() || !p.id.May(aclrules.Key, key, aclrules.Write) }
	if !p.id.MayAll(aclrules.Key, "", aclrules.Write) && p.keys.Key == "" && p.history.SweptAny(change, forbidden, pace) {
		return kv.Plan{}, errForeignKeys
	}
	plan, err := p.history.PlanUndo(change, p.keys, pace)
	if err != nil {
		return plan, err
	}
	if slices.ContainsFunc(plan.Differences, func(d kv.Difference) bool { return forbidden(d.Key) }) {
		return kv.Plan{}, errForeignKeys
	}
	skips, unrecorded := len(plan.Skips), len(plan.Unrecorded)
	plan.Skips = slices.DeleteFunc(plan.Skips, func(s api.KVSkip) bool { return forbidden(s.Key) })
	plan.Unrecorded = slices.DeleteFunc(plan.Unrecorded, func(s kv.KeySpan) bool { return forbidden(s.Key) })
	plan.HiddenSkips, plan.HiddenUnrecorded = skips-len(plan.Skips), unrecorded-len(plan.Unrecorded)
	return plan, nil
}

// Run returns the run of a change, as far as the caller may know it, or nil. changed has the keys that its undo would change.
func (p *UndoPlanner) Run(change api.ChangeID, changed kv.KeySpan, pace kv.Pace) *api.KVRun {
	keys := p.keys
	if mayUseHistory(p.id, keys, aclrules.Read) != nil { // the caller has selected no keys, and may write only some
		keys = scopeOfRuns(p.id, changed)
	}
	if mayUseHistory(p.id, keys, aclrules.Read) != nil {
		return nil
	}
	return p.history.RunOf(change, keys, scopeOfRuns(p.id, keys), pace)
}

// A Forecaster is the part of a history that reveals no earlier state.
type Forecaster interface {
	KeepsDeletion(prefix string, pace kv.Pace) bool
	BatchTooLarge(size api.KVReplaced) bool
}

// Forecaster returns the forecaster for a prefix that the caller may delete.
func (g *Guard) Forecaster(ctx context.Context, partition, prefix string, c contract.Consistency) (Forecaster, error) {
	permit := func(id *acl.Identity) error { return id.CheckAll(aclrules.Key, prefix, aclrules.Write) }
	history, _, err := g.history(ctx, partition, kv.KeySpan{Key: prefix, Prefix: true}, c, permit)
	return history, err
}

// LostChanges is kv.History.Lost for this server's copy. The caller has read the indexes in events. If the copy is unavailable,
// none counts as lost.
func (g *Guard) LostChanges(ctx context.Context, partition string, indexes []uint64) map[uint64]bool {
	const effort = 8 // of one record
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	keys, _, err := g.backend.Keyspace(ctx, partition, "", contract.Stale, 0)
	if err != nil {
		return nil
	}
	work := cpugate.Begin(ctx)
	defer work.Done()
	lost := keys.History().Lost(indexes, func() bool {
		err = cmp.Or(err, work.Spend(effort))
		return err == nil
	})
	if err != nil {
		return nil
	}
	return lost
}
