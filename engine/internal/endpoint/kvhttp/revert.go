// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// revert plans and executes an undo, or a restore of the keys in guard.
func (e *Endpoints) revert(ctx context.Context, partition string, guard *kv.KeySelection, makePlan planner) (api.KVRestored, error) {
	plan, refusal := paced(ctx, makePlan)
	if refusal != nil {
		if !relay.Retried(ctx) {
			return api.KVRestored{}, refusal
		}
		// An earlier attempt may be the cause. An empty commit returns its result, or keeps it from being applied later.
		plan, guard = kv.Plan{}, nil
	}
	if guard == nil && len(plan.Differences) == 0 && !relay.Retried(ctx) { // the caller may have no permission to write
		return api.KVRestored{Index: plan.Index, Omitted: omittedOf(&plan)}, nil
	}
	var res kv.Result
	var err error
	revert := kv.Revert{Index: plan.Index, Guard: guard, Stage: rand.Text()}
	revert.Yields = e.guard.StageYields(ctx) && !relay.Retried(ctx) // the active stage may be that of the earlier attempt
	for cmd := range revert.Commands(plan.Differences) {
		res, err = e.applyRestore(ctx, partition, cmd)
		if err != nil {
			return api.KVRestored{}, err
		}
	}
	done, err := revertedOf(res, omittedOf(&plan))
	if refusal != nil && done.Total() == 0 {
		return done, refusal
	}
	return done, err
}

// applyRestore applies one command of a restore or an undo. After a failure, it frees the stage, which would otherwise expire.
func (e *Endpoints) applyRestore(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	res, err := e.guard.Apply(ctx, partition, cmd)
	if err == nil {
		return res, restoreRefusal(res.Code, res.Message)
	}
	if cmd.Op != kv.OpRestoreKeys && cmd.Key != "" {
		_, _ = e.guard.Apply(context.WithoutCancel(ctx), partition, kv.Revert{Stage: cmd.Key}.Part()) // the retry window bounds it
	}
	return res, err
}

// restoreRefusal returns the error for a result, or nil.
func restoreRefusal(code kv.ResultCode, message string) error {
	const omitKey = "omit the key with -except-key, or ?except-key in the HTTP API"
	why := message + ". Try again"
	switch code {
	case kv.CodeOK:
		return nil
	case kv.CodeChanged:
		why = fmt.Sprintf("the key %q has changed since the diff. Review a new diff, or %s", message, omitKey)
	case kv.CodeLocked:
		why = fmt.Sprintf("a session holds the key %q. End the session, or %s", message, omitKey)
	case kv.CodeNoHistory:
		why = "the history does not cover these keys at that time. A new diff shows why"
	}
	return request.Error(http.StatusConflict, "nothing was restored: "+why)
}

func restoredOf(done kv.Restored, index uint64) api.KVRestored {
	counts := api.KVCounts{Created: int(done.Created), Changed: int(done.Changed), Deleted: int(done.Deleted)}
	return api.KVRestored{KVCounts: counts, Index: index, UndoAt: done.Before}
}

// revertedOf combines the result of a kv.OpRevert with what its plan has omitted.
func revertedOf(res kv.Result, omitted *api.KVOmitted) (api.KVRestored, error) {
	done, err := kv.DecodeReverted(res.Message)
	out := restoredOf(done.Restored, res.Index)
	out.Final, out.Omitted = done.Final, omitted
	if out.Total() > 0 {
		out.Change = api.ChangeAt(res.Index)
	}
	listed := map[string]bool{} // the plan of a retry knows what the first attempt has skipped
	for _, s := range omitted.Skips {
		listed[s.Key] = true
	}
	omitted.Skipped += int(done.Skipped)
	for _, key := range done.SkippedKeys {
		if listed[key] {
			omitted.Skipped--
		} else if len(omitted.Skips) < maxOmitted {
			omitted.Skips = append(omitted.Skips, api.KVSkip{Key: key, Reason: api.KVSkipWritten})
		}
	}
	return out, err
}

// report passes an outcome to the audit log, the timeline and the client.
func (e *Endpoints) report(w http.ResponseWriter, r *http.Request, p *request.Params, prefix, source string, done api.KVRestored) error {
	ctx := r.Context()
	authz.AuditDetail(ctx, "keys", strconv.Itoa(done.Total()))
	undoable := done.Change
	if done.Final {
		undoable = api.ChangeID{}
	}
	if done.Total() > 0 {
		e.guard.RecordRestore(ctx, p.Partition, prefix, int64(done.Total()), source, undoable)
	}
	return request.WriteJSON(w, done, p.Pretty)
}
