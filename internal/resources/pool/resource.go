// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package pool implements the resource holdfast_client_pool: client nodes that follow a cluster, and are rolled out in batches.
// Its schema is in package cluster/model, and package internal/cluster/run performs the work.
package pool

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Resource is the resource holdfast_client_pool.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure      = (*Resource)(nil)
	_ resource.ResourceWithModifyPlan     = (*Resource)(nil)
	_ resource.ResourceWithValidateConfig = (*Resource)(nil)
	_ resource.ResourceWithImportState    = (*Resource)(nil)
)

// record is the last observation of a pool and its cluster. As with a cluster, it makes both of Terraform's plans agree.
type record struct {
	plan.Baseline

	Parent plan.Parent `json:"parent"`
	// Name is that of the pool. Terraform plans a replacement with this record, but without the state.
	Name string `json:"name,omitempty"`
	// Confirmed is as in run.Pool, and SecretsOwed as in plan.Update.
	Confirmed   []string `json:"confirmed,omitempty"`
	SecretsOwed []string `json:"secrets_owed,omitempty"`
	// LastClaim is as in run.Pool.
	LastClaim time.Time `json:"last_claim,omitzero"`
	// Strays is as in plan.Parent.Strays.
	Strays []string `json:"strays,omitempty"`
}

// oweSecrets records which of the nodes that an apply has left unfinished may lack the current provisioning secrets.
func (rec *record) oweSecrets(unfinished []string, changed bool) {
	rec.SecretsOwed = slices.DeleteFunc(slices.Clone(unfinished), func(name string) bool { return !changed && !slices.Contains(rec.SecretsOwed, name) })
}

// New returns the resource.
func New() resource.Resource { return &Resource{} }

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_client_pool"
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// Schema implements resource.Resource.
func (r *Resource) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = model.PoolSchema(ctx)
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Resource) ValidateConfig(_ context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	resp.Diagnostics.Append(model.ValidatePool(req.Config)...)
}

// Read implements resource.Resource. A pool stays in the state even without its cluster, because its machines may remain.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	env.RetryRead(ctx, req, resp, r.read)
}

// read is one attempt of Read.
func (r *Resource) read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	ds := &resp.Diagnostics
	r.env.PinHostKeys(ctx, req.Private, ds)
	c := model.PoolOf(req.State.Raw)
	r.env.MarkRefreshed(poolID(c.ClusterID, c.Name))
	rec, _ := private.Load[record](ctx, req.Private, private.BaselineKey, ds)
	unobserved := func(what string, err error) {
		ds.Append(r.env.FailedRefresh(problem.From(what, err, "The last known state is shown.")))
	}
	servers, err := r.servers(ctx, c, rec)
	if err != nil {
		unobserved("The cluster of the pool could not be observed", err)
	}
	w, err := r.open(ctx, c, servers)
	if err != nil {
		unobserved("The pool could not be refreshed", err)
		return
	}
	seen := r.record(ctx, w, &resp.State, resp.Private, ds)
	if creationFailed(ctx, req.State, ds) {
		markFailed(ctx, &resp.State, ds)
	}
	if err := cmp.Or(seen.MachinesErr, seen.Unanswered); err != nil {
		unobserved("The machines of the pool could not be observed", err)
	}
	if err := errors.Join(env.UnobservedNodes(seen, w.Want.Names())...); err != nil && r.env.ReadOnly {
		unobserved("The refresh is incomplete", err)
	}
	if w.Ceded(seen.Nodes) {
		ds.Append(diags.Warning(*plan.PoolAdopted(c.Name)))
	}
	everyone := maps.Clone(seen.Nodes)
	maps.Copy(everyone, servers.Nodes) // whether a client node is cut off depends on them
	verdict := everyone.Health()
	verdict.Findings = slices.DeleteFunc(verdict.Findings, func(f health.Finding) bool { return !w.Want.Nodes[f.Node].Client })
	diags.Warn(plan.HealthWarnings(env.ExplainUnreachable(verdict, seen.Platform)), ds)
	diags.Warn(plan.AgentWarnings(seen.Pending, nil), ds)
}

// servers observes the cluster of a pool. After an error, it returns the cluster as last has recorded it.
func (r *Resource) servers(ctx context.Context, c config.Pool, last record) (run.Servers, error) {
	recorded := run.Servers{Parent: last.Parent}
	found, err := r.env.ReachServers(ctx, nil, types.StringValue(c.ClusterLocation), c.ClusterID)
	if err != nil {
		return recorded, err
	}
	servers, err := run.ServersOf(found.Platform, found.Servers(ctx))
	if err != nil {
		return recorded, err
	}
	network, _ := networkOf(ctx, servers) // it fails while a zone is down, and only a new pool without a network cannot wait for it
	servers.Network = network.After(last.Parent.Network)
	return servers, nil
}

// networkOf returns the network of the servers on Compute Engine, or nil on another platform.
func networkOf(ctx context.Context, s run.Servers) (*plan.Network, error) {
	at, ok := s.Platform.(*gce.Platform)
	if !ok {
		return nil, nil
	}
	var names []string
	for _, server := range s.Servers {
		names = append(names, server.Name)
	}
	made, err := at.Find(ctx, names...)
	if err != nil || made == nil {
		return nil, err
	}
	return plan.NetworkOf(made.Machines), nil
}

// open returns the pool of a configuration, with its platform. It contacts nothing.
func (r *Resource) open(ctx context.Context, c config.Pool, servers run.Servers) (*run.Pool, error) {
	d, err := c.Spec()
	if err != nil {
		return nil, err
	}
	w := &run.Pool{ID: c.ClusterID, Servers: servers, Want: servers.Complete(d), Dedicated: r.dedicated, Certificates: c.Certificates,
		Secrets: spec.WithEngineSecrets(c.Secrets, c.GossipKey, c.DNSToken)}
	w.Step = func(format string, args ...any) {
		r.env.Progress.Step(ctx, servers.Name+"/"+c.Name, format, args...)
	}
	w.Binary, _ = r.env.FindBinary("") // without it, a server supplies the binary
	w.Platform, err = r.env.OpenCluster(w.Want)
	return w, err
}

// dedicated implements run.Pool.Dedicated. A Compute Engine platform is connected to the machines of its last request, so
// concurrent requests cannot share one.
func (r *Resource) dedicated(d spec.Cluster) (platform.Platform, func(), error) {
	if d.Cloud == nil {
		p, err := r.env.OpenCluster(d)
		return p, func() {}, err
	}
	at, err := r.env.GCE(d.Location.Project, d.Location.Cluster)
	if err != nil {
		return nil, nil, err
	}
	p, err := at.For(*d.Cloud)
	return p, func() { _ = at.Close() }, err // its work is complete by then
}

// record observes a pool, and stores the result in its state.
func (r *Resource) record(ctx context.Context, w *run.Pool, state *tfsdk.State, in private.State, ds *diag.Diagnostics) plan.Observation {
	seen := run.ObservePool(ctx, w.Platform, w.ID, w.Want)
	last, _ := private.Load[record](ctx, in, private.BaselineKey, ds)
	parent := w.Servers.Recorded(w.Want)
	next := record{Baseline: w.Servers.Baseline(last.Baseline, w.ID, w.Want, seen), Parent: parent, Name: w.Want.Pool.Name, SecretsOwed: last.SecretsOwed}
	w.LastClaim = last.LastClaim
	next.LastClaim = w.ClaimOf(seen.Nodes)
	strays, err := w.Strays(ctx, seen)
	if next.Strays = strays; err != nil || seen.MachinesErr != nil && len(strays) == 0 {
		next.Strays = last.Strays
	}
	for _, name := range seen.Nodes.Names() {
		n := seen.Nodes[name]
		if spec.PoolOf(n.Status.Spec) == next.Name || (!n.Reachable() && slices.Contains(last.Confirmed, name)) {
			next.Confirmed = append(next.Confirmed, name)
		}
	}
	private.Store(ctx, in, private.BaselineKey, next, ds)
	r.env.SaveHostKeys(ctx, w.Want.Location, in, ds)
	ready := seen.Nodes.Health().Ready
	unready := slices.DeleteFunc(w.Want.Names(), func(name string) bool { return slices.Contains(ready, name) })
	ds.Append(state.SetAttribute(ctx, path.Root("unready_nodes"), model.NonNil(unready))...)
	recordPlaces(ctx, w, seen, state, ds)
	return seen
}
