// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// maxEditsBody fits the largest value in base64.
const maxEditsBody = 2 << 20

// Edit serves /v1/kv-edit/<key>, through which a client executes a plan that it has made from a backup.
func (e *Endpoints) Edit(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	selected, err := restoredKeys(r, p)
	if err != nil {
		return err
	}
	when, err := parsePastTime(r)
	if err != nil {
		return err
	}
	if err := e.guard.Check(r.Context(), aclrules.Operator, "", aclrules.Read); err != nil { // before the body costs memory
		return err
	}
	cmd, err := e.readEdits(w, r, selected)
	if err != nil {
		return err
	}
	res, err := e.applyRestore(r.Context(), p.Partition, cmd)
	if err != nil {
		return err
	}
	if cmd.Op == kv.OpStage {
		return request.WriteJSON(w, api.KVRestored{Index: res.Index}, p.Pretty)
	}
	done, err := revertedOf(res, &api.KVOmitted{})
	if err != nil {
		return err
	}
	return e.report(w, r, p, selected.Keys.Key, "from a backup of "+formatTime(when.at), done)
}

func (e *Endpoints) readEdits(w http.ResponseWriter, r *http.Request, selected kv.KeySelection) (kv.Command, error) {
	body, err := request.ReadBody(w, r, maxEditsBody)
	if err != nil {
		return kv.Command{}, err
	}
	var in api.KVEdits
	if err := cpugate.Decode(r.Context(), len(body), func() error { return request.DecodeRequest(body, &in) }); err != nil {
		return kv.Command{}, err
	}
	revert := kv.Revert{Index: in.Index, Stage: in.Stage, Offset: in.Offset, StagedAt: in.StagedAt}
	if len(in.Edits) == 0 && (in.Stage == "" || in.StagedAt == 0) {
		return kv.Command{}, request.BadRequest("a request without Edits commits a stage, and requires Stage and StagedAt")
	}
	if in.Stage != "" {
		if err := e.guard.AdmitStage(r.Context(), selected.Keys); err != nil {
			return kv.Command{}, err
		}
		revert.Yields = e.guard.StageYields(r.Context())
	}
	if in.Strict {
		revert.Guard = &selected
	}
	for _, one := range in.Edits {
		edit := kv.Edit{Key: []byte(one.Key), Delete: one.Version == nil}
		if one.Version != nil {
			edit.Value, edit.Flags = one.Version.Value, one.Version.Flags
		}
		switch limit := e.guard.Restrictions.ValueLimit(); {
		case !selected.Has(one.Key):
			return kv.Command{}, request.BadRequest("the key %.80q is not among those of the request", one.Key)
		case int64(len(edit.Value)) > limit:
			return kv.Command{}, request.BadRequest("the value of %.80q has %d bytes, the limit is %d", one.Key, len(edit.Value), limit)
		}
		revert.Edits = append(revert.Edits, edit)
	}
	encode := revert.Commit
	if in.Stage != "" && len(in.Edits) > 0 {
		encode = revert.Part
	}
	cmd := encode()
	return cmd, cmd.Validate()
}
