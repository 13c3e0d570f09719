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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// binary returns the path of the binary that the nodes of want shall run. installed is nil for a new cluster. The error
// wraps env.ErrUnknown if the decision has to wait for the apply.
func (r *Resource) binary(ctx context.Context, want spec.Cluster, installed plan.Installed) (string, error) {
	local, err := r.env.FindBinary(want.Binary)
	if want.BinaryVersion == "" || errors.Is(err, env.ErrUnknown) || (err != nil && want.Binary != "") {
		return local, err
	}
	if r.env.ReadOnly { // observers cannot copy a file, and install nothing
		_, err := plan.ChooseBuild(want, run.BuildOf(local), installed.Common())
		return "", err
	}
	from := run.Binaries{Local: local, Installed: installed}
	if len(installed) == 0 {
		return from.For(ctx, want)
	}
	p, openErr := r.env.Open(want.Location)
	if openErr == nil {
		from.Platform = p
	}
	path, err := from.For(ctx, want)
	if errors.Is(err, plan.ErrNoPinnedBinary) && openErr != nil {
		return "", openErr
	}
	return path, err
}

// plannedBinary is like binary, for the plan of a change.
func (r *Resource) plannedBinary(ctx context.Context, c change) (string, error) {
	if c.BinaryUnknown() {
		return "", env.ErrUnknown
	}
	want := c.Want
	want.Location = c.Observable().Location
	path, err := r.binary(ctx, want, c.Recorded.Installed(c.Old))
	if err != nil || path == "" {
		return "", err
	}
	// The plan's copy does not help if another runner applies it.
	local, _ := r.env.FindBinary(want.Binary)
	keepsMachine := func(name string) bool { return !c.Unknown.Any("nodes." + name + ".instance_id") }
	if path != local && want.Location.Machines != nil && !slices.ContainsFunc(c.Old.Servers(), keepsMachine) {
		return "", plan.NoPinnedBinary(want.BinaryVersion, "all servers that have its binary may be replaced (a copy is in "+path+")")
	}
	return path, nil
}

// wantedBuild identifies the same binary without contacting a machine. It returns the zero Build if there is no such
// binary, which the plan reports.
func (r *Resource) wantedBuild(want spec.Cluster, installed plan.Installed) plan.Build {
	local, _ := r.env.FindBinary(want.Binary)
	chosen, _ := plan.ChooseBuild(want, run.BuildOf(local), installed.Common())
	return chosen
}

// installedOf returns the servers' builds as a state has recorded them.
func installedOf(ctx context.Context, was *model.Cluster, state private, ds *diag.Diagnostics) plan.Installed {
	rec, _ := load[record](ctx, state, recordKey, ds)
	old, _ := was.Desired(ctx, ds)
	return rec.Installed(old)
}

// checkPin reports a pinned version that a creation or a rebuild could not install.
func (r *Resource) checkPin(ctx context.Context, want spec.Cluster, installed plan.Installed, t plan.Tolerance, ds *diag.Diagnostics) {
	_, err := r.binary(ctx, want, installed)
	switch {
	case err == nil, want.BinaryVersion == "", errors.Is(err, env.ErrUnknown):
	case t == plan.TolerateAll:
		ds.Append(diags.Warning(problem.Of(err)))
	default:
		ds.Append(diags.Error(problem.Of(err)))
	}
}
