// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// existing describes the cluster in a state, as a source of its binary. A new cluster has no servers.
type existing struct {
	plan.Installed

	location spec.Location
	// mayAdopt is set for a creation that does not destroy a cluster first.
	mayAdopt bool
}

// existingOf returns what a state has recorded about the cluster's binary.
func existingOf(ctx context.Context, was *model.Cluster, state private.State, ds *diag.Diagnostics) existing {
	rec, _ := private.Load[record](ctx, state, private.BaselineKey, ds)
	old, _ := was.Desired(ctx, ds)
	return existing{Installed: installedOf(rec.Baseline, old), location: old.Location}
}

func installedOf(b plan.Baseline, d spec.Cluster) plan.Installed {
	servers := map[string]plan.Build{}
	for _, name := range d.Servers() {
		servers[name] = plan.Build{Sum: b.Nodes[name].Binary, Version: b.Nodes[name].Version}
	}
	return plan.Installed{Applied: b.Applied, Servers: servers}
}

// recordApplied records the binary of a successful apply.
func recordApplied(ctx context.Context, w *run.Apply, state private.State, ds *diag.Diagnostics) {
	if ds.HasError() {
		return
	}
	rec, _ := private.Load[record](ctx, state, private.BaselineKey, ds)
	rec.Applied = run.BuildOf(w.Binary)
	private.Store(ctx, state, private.BaselineKey, rec, ds)
}

// binary returns the path of the binary that the nodes of want shall run. The error wraps env.ErrUnknown if the decision
// has to wait for the apply.
func (r *Resource) binary(ctx context.Context, want spec.Cluster, current existing) (string, error) {
	local, err := r.env.FindBinary(want.Binary)
	if want.BinaryVersion == "" || (err != nil && !errors.Is(err, env.ErrNoBinary)) {
		return local, err
	}
	if r.env.ReadOnly { // observers cannot copy a file, and install nothing
		_, err := plan.ChooseBuild(want, run.BuildOf(local), current.Trusted(want.BinaryVersion))
		return "", err
	}
	from := run.Binaries{Local: local, Installed: current.Installed}
	if len(current.Servers) == 0 {
		path, err := from.For(ctx, want)
		if !errors.Is(err, plan.ErrNoPinnedBinary) || !current.mayAdopt || !r.exists(ctx, want) {
			return path, err
		}
		from.Installed = installedOf(plan.Baseline{}, want) // the state is lost, so a majority of the servers decides
		current.location = want.Location
	}
	p, openErr := r.env.Open(withCurrentMachines(current.location, want.Location)) // a server that leaves can be the source too
	if openErr == nil {
		from.Platform = p
	}
	path, err := from.For(ctx, want)
	if errors.Is(err, plan.ErrNoPinnedBinary) && openErr != nil {
		return "", openErr
	}
	return path, err
}

// exists reports whether the location is known to hold a cluster with the configured name.
func (r *Resource) exists(ctx context.Context, want spec.Cluster) bool {
	p, err := r.env.Open(want.Location)
	if err != nil {
		return false
	}
	name, _, found, err := p.Adopt(ctx)
	return err == nil && found && name == want.Name
}

// plannedBinary is like binary, for the plan of a change.
func (r *Resource) plannedBinary(ctx context.Context, c change) (string, error) {
	if c.BinaryUnknown() {
		return "", env.ErrUnknown
	}
	want := c.Want
	want.Location = c.Observable().Location
	path, err := r.binary(ctx, want, existing{Installed: installedOf(*c.Recorded, c.Old), location: c.Old.Location})
	if err != nil || path == "" {
		return "", err
	}
	// If this runner lacks the pinned version, the plan has just copied it from a server. A saved plan may be applied on
	// another runner, which has to copy it again. By then, the cloud's provider may have replaced the machines whose
	// instance_id is not known yet. The plan therefore requires a server that responds and keeps its machine.
	local, _ := r.env.FindBinary(want.Binary)
	copied := path != local
	replaced := func(name string) bool { return c.Unknown.Any("nodes." + name + ".instance_id") }
	isSource := func(name string) bool { return c.Recorded.Nodes[name].Responds && !replaced(name) }
	servers := c.Old.Servers()
	losesSources := slices.ContainsFunc(servers, replaced) && !slices.ContainsFunc(servers, isSource)
	if copied && want.Location.Machines != nil && losesSources {
		return "", plan.NoPinnedBinary(want.BinaryVersion, "all servers that have its binary may be replaced (a copy is in "+path+")")
	}
	return path, nil
}

// wantedBuild identifies the same binary without contacting a machine. It returns the zero Build if there is no such
// binary, which the plan reports.
func (r *Resource) wantedBuild(want spec.Cluster, installed plan.Installed) plan.Build {
	local, _ := r.env.FindBinary(want.Binary)
	chosen, _ := plan.ChooseBuild(want, run.BuildOf(local), installed.Trusted(want.BinaryVersion))
	return chosen
}

// checkPin reports a pinned version that a creation or a rebuild could not install.
func (r *Resource) checkPin(ctx context.Context, want spec.Cluster, current existing, t plan.Tolerance, ds *diag.Diagnostics) {
	_, err := r.binary(ctx, want, current)
	switch {
	case err == nil, want.BinaryVersion == "", errors.Is(err, env.ErrUnknown):
	case t == plan.TolerateAll:
		ds.Append(diags.Warning(problem.Of(err)))
	default:
		ds.Append(diags.Error(problem.Of(err)))
	}
}
