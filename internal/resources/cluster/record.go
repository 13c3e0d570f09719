// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// Terraform plans a second time during an apply, from the state that the first plan refreshed, and requires the same values.
// So the operations are computed from a record in the private state, and not from the cluster as it is at that moment.

// Keys of the private state.
const (
	recordKey   = "baseline"
	approvedKey = "operations" // from ModifyPlan to Update
)

// record is the last observation of a cluster.
type record struct {
	plan.Baseline

	// Refreshed is set if a refresh wrote the record, and unset if an apply did.
	Refreshed bool `json:"refreshed,omitempty"`
	// Imported is set until the first apply after an import: the state does not name the configured binary before that.
	Imported bool `json:"imported,omitempty"`
}

// load reads a key of the private state into v. It returns false if the key is missing, as in the states of earlier releases.
func load[T any](ctx context.Context, from private, key string, ds *diag.Diagnostics) (v T, ok bool) {
	b, d := from.GetKey(ctx, key)
	ds.Append(d...)
	if len(b) == 0 {
		return v, false
	}
	if err := json.Unmarshal(b, &v); err != nil {
		ds.AddError("The state cannot be read", "The private key "+key+" is corrupt: "+err.Error())
	}
	return v, true
}

// store writes a key of the private state.
func store[T any](ctx context.Context, in private, key string, v T, ds *diag.Diagnostics) {
	b, err := json.Marshal(v)
	if err != nil {
		ds.AddError("The state cannot be written", err.Error())
		return
	}
	ds.Append(in.SetKey(ctx, key, b)...)
}

// observe observes the cluster of configuration d, and returns the record that follows last. known is the attribute effective.
func (r *Resource) observe(ctx context.Context, p platform.Platform, id string, d spec.Cluster, known map[string]effectiveNode, last record) (view, record) {
	sum := r.binarySum(d)
	shown := sum
	if !d.Location.Remote() || last.Imported { // a local cluster gets a new binary with its next change
		shown = ""
	}
	v := observeCluster(ctx, p, id, shown, d, known)
	next := record{Baseline: last.Next(id, d, v.seen), Imported: last.Imported}
	next.Binary, next.LevelRaised = sum, run.LevelRaised(ctx, p, v.seen.Nodes, last.LevelRaised)
	return v, next
}

// beginRefresh records that no node has responded to this refresh yet.
func (r *Resource) beginRefresh(ctx context.Context, m *model.Cluster, d spec.Cluster, state private, ds *diag.Diagnostics) {
	id := m.ID.ValueString()
	r.env.MarkRefreshed(id)
	rec, exists := load[record](ctx, state, recordKey, ds)
	rec.Baseline, rec.Refreshed = rec.Next(id, d, plan.Observation{PlatformUnknown: true}), true
	rec.Imported = rec.Imported || !exists && len(m.Effective.Elements()) == 0
	store(ctx, state, recordKey, rec, ds)
}

// refresh observes and records the cluster. It empties planned_operations, so that a plan shows only its own steps.
func (r *Resource) refresh(ctx context.Context, p platform.Platform, m *model.Cluster, d spec.Cluster, state private, ds *diag.Diagnostics) view {
	last, _ := load[record](ctx, state, recordKey, ds)
	v, rec := r.observe(ctx, p, m.ID.ValueString(), d, effectiveOf(ctx, m, ds), last)
	rec.Refreshed = true
	store(ctx, state, recordKey, rec, ds)
	noteCACopy(ctx, v.seen.Nodes, state, ds)
	observeCA(ctx, m, p, d, v.seen.Nodes)
	m.PlannedOperations = types.ListValueMust(types.StringType, nil)
	return v
}

// afterApply observes and records the cluster after an apply.
func (r *Resource) afterApply(ctx context.Context, w *run.Apply, known map[string]effectiveNode, state private, ds *diag.Diagnostics) view {
	last, _ := load[record](ctx, state, recordKey, ds)
	last.Imported = false
	v, rec := r.observe(ctx, w.Platform, w.ID, w.Want, known, last)
	store(ctx, state, recordKey, rec, ds)
	noteCACopy(ctx, v.seen.Nodes, state, ds)
	return v
}
