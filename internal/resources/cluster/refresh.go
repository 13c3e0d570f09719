// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/instances"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// observation is the observed state of a cluster, in the form of the resource's attributes.
type observation struct {
	effective map[string]effective.Node
	specs     map[string]*agentapi.Spec // the desired specs, if known
	endpoints map[string]string
	instances map[string]attr.Value
	ready     []string
	health    health.Verdict
	settings  map[string]string // nil if no engine could be queried
	pending   []string          // pending steps that concern no particular node
	warnings  []problem.Error
	failures  []error // why the machines or the settings could not be read
	seen      plan.Observation
}

// observeCluster observes the cluster. last is the previous state of the nodes.
func observeCluster(ctx context.Context, p platform.Platform, id string, d spec.Cluster, last map[string]effective.Node) observation {
	v := observation{effective: map[string]effective.Node{}, pending: []string{}}
	machines, err := p.Observe(ctx)
	if err != nil {
		v.warnings = append(v.warnings, problem.From("The machines of the cluster could not be observed", err, ""))
		v.failures = append(v.failures, fmt.Errorf("the machines: %w", err))
	}
	places, _ := instances.WithReserved(ctx, p, id, d, machines) // the observation of the platform reports a failure
	v.endpoints, v.instances = d.Endpoints(places), instances.Of(d, places)
	v.specs = d.NodeSpecs(id, machines)
	v.seen.Machines = machines
	var wg sync.WaitGroup
	wg.Go(func() { v.seen.Pending = observe.Pendings(ctx, p, d.Names()) })
	wg.Go(func() { run.ObservePlatform(ctx, p, d.Platform(id, "", effective.Created(d, last)), &v.seen) })
	v.seen.Nodes = observe.Settled(ctx, p, d.Names())
	wg.Wait()
	nodes, pending, cloud := v.seen.Nodes, v.seen.Pending, v.seen.Platform
	v.health = nodes.Health()
	v.ready = v.health.Ready
	for _, name := range d.Names() {
		steps := append(effective.PlatformLines(d.Location, cloud[name]), plan.PendingReboot(d, name, v.seen)...)
		v.effective[name] = effective.Observed(nodes[name], pending, v.specs[name], last[name]).WithPlatformSteps(steps)
	}
	v.pending = effective.PlatformLines(d.Location, cloud[""])
	if v.seen.Unanswered != nil && err == nil { // the plan reports other errors
		v.warnings = append(v.warnings, plan.PlatformUnanswered(d, v.seen.Unanswered))
	}
	v.warnings = append(v.warnings, plan.HealthWarnings(env.ExplainUnreachable(v.health, cloud))...)
	if p := plan.BlockingProblems(pending); p != nil {
		v.warnings = append(v.warnings, *p)
	}
	if p := plan.NodeWarnings(pending); p != nil {
		v.warnings = append(v.warnings, *p)
	}
	if len(v.ready) == 0 {
		return v
	}
	v.settings, err = nodes.Settings(ctx, p)
	if err != nil {
		v.warnings = append(v.warnings, problem.From("The settings of the cluster could not be read", err, "The last known settings are shown."))
		v.failures = append(v.failures, fmt.Errorf("the cluster's settings: %w", err))
	}
	return v
}

// set writes the observations into the model.
func (v observation) set(ctx context.Context, m *model.Cluster) diag.Diagnostics {
	var ds, d diag.Diagnostics
	m.Effective, d = effective.Value(ctx, v.effective)
	ds.Append(d...)
	m.ReadyNodes, d = types.ListValueFrom(ctx, types.StringType, v.ready)
	ds.Append(d...)
	m.Pending, d = types.ListValueFrom(ctx, types.StringType, model.NonNil(v.pending))
	ds.Append(d...)
	if len(v.endpoints) > 0 {
		m.Endpoints, d = types.MapValueFrom(ctx, types.StringType, v.endpoints)
		ds.Append(d...)
	}
	setInstances(m, v.instances)
	v.settings = spec.Observed(v.settings, m.Settings.Elements())
	switch {
	case v.settings == nil, len(v.settings) == 0 && len(m.Settings.Elements()) == 0: // null and {} are equivalent, so keep the current value
	default:
		m.Settings, d = types.MapValueFrom(ctx, types.StringType, v.settings)
		ds.Append(d...)
	}
	return ds
}

// shortfalls lists where the observed state falls short of the plan after an apply, with the health findings that explain
// why.
func (v observation) shortfalls(d spec.Cluster) []string {
	lines := slices.Clone(v.pending)
	for _, name := range d.Names() {
		reached := len(lines)
		for _, l := range v.effective[name].Shortfalls(d, name, v.specs[name]) {
			lines = append(lines, fmt.Sprintf("node %s: %s", name, l))
		}
		if len(lines) == reached && slices.Contains(v.ready, name) {
			continue
		}
		for _, f := range v.health.Of(name) {
			lines = append(lines, f.String())
		}
	}
	for _, f := range v.health.Of("") {
		lines = append(lines, f.String())
	}
	return lines
}
