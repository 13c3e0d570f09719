// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Restore serves /v1/kv-restore/<key>: GET shows what PUT would do.
func (e *Endpoints) Restore(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	selected, err := restoredKeys(r, p)
	if err != nil {
		return err
	}
	when, err := parsePastTime(r)
	if err != nil {
		return err
	}
	if r.Method == http.MethodPut {
		p.Stale = false
	}
	history, err := e.history(w, r, p, selected.Keys)
	if err != nil {
		return err
	}
	if err := when.checkPast(history); err != nil {
		return err
	}
	if r.Method == http.MethodPut {
		return e.restore(w, r, p, history, selected, when.at)
	}
	return writeDiff(w, r, p, func(pace kv.Pace) (kv.Plan, error) {
		if err := e.checkClocks(when, history, selected.Keys, pace); err != nil {
			return kv.Plan{}, err
		}
		plan, covered := history.PlanRestore(selected, when.at, pace)
		if !covered {
			return plan, gapError(history, kv.RestorePoint{Keys: selected.Keys, Except: selected.Except, At: when.at}, pace)
		}
		return plan, nil
	})
}

// restoredKeys refuses an omission without an effect, because the caller expects it to protect keys.
func restoredKeys(r *http.Request, p *request.Params) (kv.KeySelection, error) {
	keys, err := spanOf(p)
	if err != nil {
		return kv.KeySelection{}, err
	}
	query := r.URL.Query()
	s := kv.KeySelection{Keys: keys, Except: query["except"], ExceptKeys: query["except-key"]}
	omitted := slices.Concat(s.Except, s.ExceptKeys)
	for _, name := range omitted {
		if !keys.Prefix || !strings.HasPrefix(name, keys.Key) {
			return s, request.BadRequest("the omitted prefix %.80q is not under the restored one: specify its whole name", name)
		}
	}
	cmd := kv.RestoreKeys(kv.RestorePoint{Keys: keys, Except: omitted}, 0)
	return s, cmd.Validate()
}

func (e *Endpoints) restore(w http.ResponseWriter, r *http.Request, p *request.Params, history kv.History, s kv.KeySelection, at time.Time) error {
	if !p.HasCAS {
		return request.BadRequest("a restore requires ?cas with the Index of its diff, which GET returns")
	}
	index, err := number("cas", p.CAS)
	if err != nil {
		return err
	}
	ctx := r.Context()
	authz.AuditDetail(ctx, "at", formatTime(at))
	if len(s.Except) > 0 {
		authz.AuditDetail(ctx, "except", fmt.Sprintf("%q", s.Except))
	}
	if len(s.ExceptKeys) > 0 {
		authz.AuditDetail(ctx, "except_keys", fmt.Sprintf("%q", s.ExceptKeys))
	}
	done, err := e.revert(ctx, p.Partition, &s, func(pace kv.Pace) (kv.Plan, error) {
		plan, covered := history.PlanRestore(s, at, pace)
		if !covered {
			return plan, restoreRefusal(kv.CodeNoHistory, "")
		}
		return plan, restoreRefusal(history.Obstacle(plan.Differences, index, pace))
	})
	if err != nil {
		return err
	}
	return e.report(w, r, p, s.Keys.Key, "to "+formatTime(at), done)
}
