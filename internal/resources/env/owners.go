// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/ownership"
)

// LookupTimeout limits a request that a plan can do without.
const LookupTimeout = 10 * time.Second

// Route describes how a target is reached. It is empty while that is unknown.
func (t Target) Route() string {
	if t.Location.IsUnknown() || t.Endpoints.IsUnknown() {
		return ""
	}
	if !t.Direct() {
		l, _ := LocationOf(t.Local, t.Location) // the attributes are validated
		return "location " + l.String()
	}
	for _, address := range t.Endpoints.Elements() {
		if address.IsUnknown() {
			return ""
		}
	}
	return "endpoints " + strings.Join(Addresses(t.Endpoints), ",")
}

// Known reports whether a plan can send requests to the target.
func (t Target) Known() bool { return !t.ClusterID.IsUnknown() && t.Route() != "" }

// ClusterOf returns the ID of a target's cluster, so that resources recognize each other by whichever route they use.
func (e *Env) ClusterOf(ctx context.Context, t Target) string { return e.Resolve(ctx, t).ID }

// Resolve returns what can be known about a target's cluster. Without a cluster_id, it asks the cluster once for each route.
func (e *Env) Resolve(ctx context.Context, t Target) ownership.Cluster {
	route := t.Route()
	switch {
	case t.ClusterID.ValueString() != "":
		return ownership.Cluster{ID: t.ClusterID.ValueString()}
	case t.ClusterID.IsUnknown():
		return ownership.Cluster{ID: route, Certainty: ownership.Absent}
	case route == "":
		return ownership.Cluster{Certainty: ownership.Unresolved}
	}
	stored, _ := e.Adopted.ids.LoadOrStore(route, sync.OnceValue(func() ownership.Cluster { return e.askCluster(ctx, t) }))
	lookUp, _ := stored.(func() ownership.Cluster)
	return lookUp()
}

func (e *Env) askCluster(ctx context.Context, t Target) ownership.Cluster {
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	c, err := e.Connect(ctx, t)
	id := c.ClusterID
	if err == nil && id == "" {
		node, _ := c.Stores(ctx) // after an error the cluster is unresolved
		id = node.ClusterID
	}
	switch {
	case id != "":
		return ownership.Cluster{ID: id}
	case t.Gone(err):
		return ownership.Cluster{ID: t.Route(), Certainty: ownership.Absent}
	}
	return ownership.Cluster{ID: t.Route(), Certainty: ownership.Unresolved}
}

// ClustersOf is Resolve for a resource's state and its configuration, either of which may be nil. Only a change of cluster_id
// replaces a resource, so any other change leaves it in its cluster.
func (e *Env) ClustersOf(ctx context.Context, state, config *Target) (before, after ownership.Cluster) {
	if config != nil {
		after = e.Resolve(ctx, *config)
	}
	if state == nil {
		return before, after
	}
	differs := func(a, b types.String) bool { return !a.IsNull() && !b.IsNull() && !a.Equal(b) }
	if config == nil || differs(state.ClusterID, config.ClusterID) {
		return e.Resolve(ctx, *state), after
	}
	if after.ID == "" {
		after = e.Resolve(ctx, *state)
	}
	return after, after
}

// ownerKey is a private state key. Terraform plans a replacement twice, and passes the second call only the private state of
// the first. A value from an earlier run means nothing.
const ownerKey = "owner"

// EnterIntent enters the plan of a resource into the ledger, and reports a conflict with another resource. It returns false if
// the plan is refused. It must be called when the planned values are final.
func (e *Env) EnterIntent(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse, in ownership.Intent) bool {
	if req.Plan.Raw.IsNull() && e.Adopted.applying.Load() { // with create_before_destroy, the old instance is planned after its successor exists
		return true
	}
	owner, ds := req.Private.GetKey(ctx, ownerKey)
	resp.Diagnostics.Append(ds...)
	again := req.State.Raw.IsNull() && e.Adopted.plans.Knows(string(owner))
	if !again {
		owner = []byte(strconv.Quote(rand.Text()))
	}
	resp.Diagnostics.Append(resp.Private.SetKey(ctx, ownerKey, owner)...)
	in.Changes = !resp.Plan.Raw.Equal(req.State.Raw)
	switch conflict := e.Adopted.plans.Enter(string(owner), in); conflict.Reason {
	case ownership.None:
	case ownership.Doubtful, ownership.SharedIdle: // the first is usually a new cluster, and the second changes nothing
		resp.Diagnostics.Append(diags.Warning(conflict.Problem()))
	default:
		resp.Diagnostics.Append(diags.Error(conflict.Problem()))
		return false
	}
	// One warning stands for the whole plan. Terraform would discard that of a replacement's second call.
	if in.MayAdopt && in.OwnsIn != ownership.Absent && !again && !e.Adopted.warned.Swap(true) {
		resp.Diagnostics.Append(diags.Warning(ownership.PossibleAdoption()))
	}
	return true
}
