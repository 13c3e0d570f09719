// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Pool is the resource holdfast_client_pool.
type Pool struct {
	// shared opens platforms and pins host keys, as for a cluster.
	shared Resource
}

var (
	_ resource.ResourceWithConfigure      = (*Pool)(nil)
	_ resource.ResourceWithModifyPlan     = (*Pool)(nil)
	_ resource.ResourceWithValidateConfig = (*Pool)(nil)
	_ resource.ResourceWithImportState    = (*Pool)(nil)
)

// poolRecord is the last observation of a pool and its cluster. Like record, it makes both of Terraform's plans agree.
type poolRecord struct {
	plan.Baseline

	Parent plan.Parent `json:"parent"`
	// Name is that of the pool. Terraform plans a replacement with this record, but without the state.
	Name string `json:"name,omitempty"`
	// Confirmed is as in run.Pool, and SecretsOwed as in plan.Update.
	Confirmed   []string `json:"confirmed,omitempty"`
	SecretsOwed []string `json:"secrets_owed,omitempty"`
	// Strays is as in plan.Parent.Strays.
	Strays []string `json:"strays,omitempty"`
}

// oweSecrets records which of the nodes that an apply has left unfinished may lack the current provisioning secrets.
func (rec *poolRecord) oweSecrets(unfinished []string, changed bool) {
	rec.SecretsOwed = slices.DeleteFunc(slices.Clone(unfinished), func(name string) bool { return !changed && !slices.Contains(rec.SecretsOwed, name) })
}

// NewPool returns the resource.
func NewPool() resource.Resource { return &Pool{} }

// Metadata implements resource.Resource.
func (r *Pool) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_client_pool"
}

// Configure implements resource.ResourceWithConfigure.
func (r *Pool) Configure(ctx context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.shared.Configure(ctx, req, resp)
}

// Schema implements resource.Resource.
func (r *Pool) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = model.PoolSchema(ctx)
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Pool) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	resp.Diagnostics.Append(model.ValidatePool(ctx, req.Config)...)
}

// Read implements resource.Resource. A pool stays in the state even without its cluster, because its machines may remain.
func (r *Pool) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	retryRead(ctx, req, resp, r.read)
}

// read is one attempt of Read.
func (r *Pool) read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	ds := &resp.Diagnostics
	r.shared.pinHostKeys(ctx, req.Private, ds)
	c := model.PoolOf(req.State.Raw)
	r.shared.env.MarkRefreshed(poolID(c.ClusterID, c.Name))
	rec, _ := load[poolRecord](ctx, req.Private, recordKey, ds)
	unobserved := func(what string, err error) {
		ds.Append(r.shared.env.FailedRefresh(problem.From(what, err, "The last known state is shown.")))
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
	if poolCreationFailed(ctx, req.State, ds) {
		markPoolFailed(ctx, &resp.State, ds)
	}
	if err := cmp.Or(seen.MachinesErr, seen.Unanswered); err != nil {
		unobserved("The machines of the pool could not be observed", err)
	}
	if err := errors.Join(unobservedNodes(seen, w.Want.Names())...); err != nil && r.shared.env.ReadOnly {
		unobserved("The refresh is incomplete", err)
	}
	everyone := maps.Clone(seen.Nodes)
	maps.Copy(everyone, servers.Nodes) // whether a client node is cut off depends on them
	verdict := everyone.Health()
	verdict.Findings = slices.DeleteFunc(verdict.Findings, func(f health.Finding) bool { return !w.Want.Nodes[f.Node].Client })
	warn(plan.HealthWarnings(notDrift(verdict)), ds)
	warn(plan.AgentWarnings(seen.Pending, nil), ds)
}

// servers observes the cluster of a pool. After an error, it returns the cluster as last has recorded it.
func (r *Pool) servers(ctx context.Context, c config.Pool, last poolRecord) (run.Servers, error) {
	recorded := run.Servers{Parent: last.Parent}
	found, err := r.shared.env.ReachServers(ctx, nil, types.StringValue(c.ClusterLocation), c.ClusterID)
	if err != nil {
		return recorded, err
	}
	servers, err := run.ServersOf(found.Platform, found.Servers(ctx))
	if err != nil {
		return recorded, err
	}
	network, _ := networkOf(ctx, servers) // it fails while a zone is down, and only a new pool without a network needs it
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
func (r *Pool) open(ctx context.Context, c config.Pool, servers run.Servers) (*run.Pool, error) {
	d, err := c.Spec()
	if err != nil {
		return nil, err
	}
	w := &run.Pool{ID: c.ClusterID, Servers: servers, Want: servers.Complete(d), Dedicated: r.dedicated, Certificates: c.Certificates,
		Secrets: spec.WithEngineSecrets(c.Secrets, c.GossipKey, c.DNSToken)}
	w.Step = func(format string, args ...any) {
		r.shared.env.Progress.Step(ctx, servers.Name+"/"+c.Name, format, args...)
	}
	w.Binary, _ = r.shared.env.FindBinary("") // without it, a server supplies the binary
	w.Platform, err = r.shared.open(w.Want)
	return w, err
}

// dedicated implements run.Pool.Dedicated. A Compute Engine platform is connected to the machines of its last request, so
// concurrent requests cannot share one.
func (r *Pool) dedicated(d spec.Cluster) (platform.Platform, func(), error) {
	if d.Cloud == nil {
		p, err := r.shared.open(d)
		return p, func() {}, err
	}
	at, err := r.shared.env.GCE(d.Location.Project, d.Location.Cluster)
	if err != nil {
		return nil, nil, err
	}
	p, err := at.For(*d.Cloud)
	return p, func() { _ = at.Close() }, err // its work is complete by then
}

// record observes a pool, and stores the result in its state.
func (r *Pool) record(ctx context.Context, w *run.Pool, state *tfsdk.State, in private, ds *diag.Diagnostics) plan.Observation {
	seen := run.ObservePool(ctx, w.Platform, w.ID, w.Want)
	last, _ := load[poolRecord](ctx, in, recordKey, ds)
	parent := w.Servers.Recorded(w.Want)
	next := poolRecord{Baseline: w.Servers.Baseline(last.Baseline, w.ID, w.Want, seen), Parent: parent, Name: w.Want.Pool.Name, SecretsOwed: last.SecretsOwed}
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
	store(ctx, in, recordKey, next, ds)
	r.shared.saveHostKeys(ctx, w.Want.Location, in, ds)
	ready := seen.Nodes.Health().Ready
	unready := slices.DeleteFunc(w.Want.Names(), func(name string) bool { return slices.Contains(ready, name) })
	ds.Append(state.SetAttribute(ctx, path.Root("unready_nodes"), nonNil(unready))...)
	return seen
}
