// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Another provider may replace the machines of an SSH cluster before a refresh, or between Terraform's two plans. The
// refresh knows only the machines in the state, and the plan those in the configuration.

// reexamine repeats the part of a refresh that found no server, on the machines and disks of the new configuration.
// If a server responded, it does nothing: a machine that is blank by the second plan may be waiting for its disks.
func (r *Resource) reexamine(ctx context.Context, id string, old, want spec.Cluster, refreshed plan.Baseline, mine *ownership) {
	asked := want.Platform(id, "", nil)
	unchanged := old.Location.String() == want.Location.String() && reflect.DeepEqual(old.Platform(id, "", nil), asked)
	if want.Location.Machines == nil || unchanged ||
		slices.ContainsFunc(old.Servers(), func(name string) bool { return refreshed.Nodes[name].Responds }) {
		return
	}
	p, err := r.env.OpenCluster(want)
	if err != nil {
		return
	}
	loss, doubt := platform.ProveLoss(ctx, p, asked) // after an error the data may exist
	if loss != nil && succeed(old, want) {
		mine.RefreshError, mine.Loss = nil, &totalLoss{Clients: loss.Clients}
		return
	}
	_, found, exists, err := p.Adopt(ctx)
	switch {
	case exists && found == id && loss == nil:
		mine.RefreshError, mine.Loss = nil, nil
		if recorded, _ := p.Ownership(ctx, id); recorded.Rebuilding(mine.OwnerID) {
			mine.Loss = &totalLoss{Resumes: true}
		}
	case len(plan.Replaced(old, want)) > 0 && (err == nil || run.IsUnreachable(err)): // the apply waits for machines and disks
		mine.RefreshError = nil
		if errors.Is(doubt, platform.ErrDiskAbsent) {
			mine.Loss = nil
		}
	}
}

// succeed reports whether the machines of want have taken the place of those of old. Only then do blank machines prove
// a loss, rather than a mistyped address.
func succeed(old, want spec.Cluster) bool {
	replaced := plan.Replaced(old, want)
	for name, was := range old.Location.Machines {
		if is := want.Location.Machines[name]; !slices.Contains(replaced, name) && (was.Address != is.Address || was.Port != is.Port) {
			return false
		}
	}
	return len(old.Location.Machines) == len(want.Location.Machines)
}

// checkFormerMachines returns an error if a server that gets another machine still runs on its former one.
func (r *Resource) checkFormerMachines(ctx context.Context, c change) *problem.Error {
	if !slices.ContainsFunc(plan.Relocated(c.Old, c.Want), func(name string) bool { return c.Recorded.Nodes[name].Responds }) {
		return nil
	}
	return run.CheckFormerMachines(ctx, c.Old, c.Want, r.env.OpenCluster)
}

// withCurrentMachines returns the location old, in which the nodes that remain have their machines from want.
func withCurrentMachines(old, want spec.Location) spec.Location {
	old.Machines = maps.Clone(old.Machines)
	for name := range old.Machines {
		if m, stays := want.Machines[name]; stays {
			old.Machines[name] = m
		}
	}
	return old
}

// planUnconfigured plans the first apply after importDisks. The disks do not record the configuration, so nothing but the name
// can be compared with it. The agents still refuse a disk that does not match.
func planUnconfigured(ctx context.Context, m, was *model.Cluster, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	if !m.Name.IsUnknown() && !m.Name.Equal(was.Name) {
		old, _ := was.Desired(ctx, ds)
		ds.Append(diags.Error(plan.LocationTaken(spec.Cluster{Name: m.Name.ValueString(), Location: old.Location}, old.Name)))
		return
	}
	ds.Append(diags.Warning(problem.Error{What: "The cluster was imported from its disks",
		Why:  "its machines are new, so its previous configuration is unknown. The apply sets them up with this one and keeps the data",
		Next: "Check that the nodes, stores, ports, settings, failover mode and retention of backups are those that the cluster had."}))
	planInstances(m, nil)
	m.Location, m.CACertificate = types.StringUnknown(), types.StringUnknown()
	m.Endpoints, m.Effective = types.MapUnknown(types.StringType), types.MapUnknown(model.EffectiveType().ElemType)
	m.ReadyNodes, m.Pending, m.PlannedOperations = types.ListUnknown(types.StringType), types.ListUnknown(types.StringType), types.ListUnknown(types.StringType)
	if want, known := m.Desired(ctx, ds); known {
		ops := plan.Reinstalls(want)
		m.Location, m.PlannedOperations = m.ServerLocation(ctx, was.Location, ds), model.ListOf(ctx, ops.ForPolicies(), ds)
		diags.Warn(ops.Warnings(want), ds)
		private.Store(ctx, resp.Private, private.ApprovedKey, ops, ds)
	}
	ds.Append(resp.Plan.Set(ctx, m)...)
}
