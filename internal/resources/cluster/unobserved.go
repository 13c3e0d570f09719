// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A read-only refresh that could not observe everything is repeated. The pause outlasts the time for which a platform
// remembers a failed connection.
const (
	refreshAttempts = 3
	refreshPause    = 6 * time.Second
	refreshWindow   = time.Minute // no attempt starts later
)

// Read implements resource.Resource. An unresponsive node causes a warning, or an error if the provider is read-only.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	retryRead(ctx, req, resp, r.read)
}

// retryRead repeats read while what it could not observe may return.
func retryRead(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse, read func(context.Context, resource.ReadRequest, *resource.ReadResponse)) {
	before, began := *resp, time.Now()
	for attempt := 1; ; attempt++ {
		read(ctx, req, resp)
		if attempt == refreshAttempts || time.Since(began) > refreshWindow || !mayPass(resp.Diagnostics) || !retry.Sleep(ctx, refreshPause) {
			return
		}
		*resp = before
	}
}

// mayPass reports whether a refresh failed to observe something for a reason that may be temporary.
func mayPass(ds diag.Diagnostics) bool {
	lasting := []error{sshhost.ErrAuth, sshhost.ErrNoKey, sshhost.ErrPassphrase, sshhost.ErrHostKey, sshhost.ErrHostKeyUnknown, sshhost.ErrConfig,
		gcemodel.ErrPermission, env.ErrUnknown}
	return slices.ContainsFunc(ds, func(d diag.Diagnostic) bool {
		u, ok := d.(env.Unobserved)
		return ok && !slices.ContainsFunc(lasting, func(class error) bool { return errors.Is(u.Err, class) })
	})
}

var (
	errNoPending  = errors.New("its agent did not report the state of its disks, units and files")
	errNoSettings = errors.New("no server is ready to return them")
)

// unobserved returns the parts of the cluster that the observation could not compare with the configuration, or nil. A node whose
// machine the platform reports as stopped or missing was observed: that is drift.
func (v observation) unobserved(names []string) *problem.Error {
	all := unobservedNodes(v.seen, names)
	if len(all) == 0 { // otherwise these have the same cause
		all = append(all, v.failures...)
	}
	if len(all) == 0 && len(plan.Unrepairable(v.health, names)) == len(names) { // otherwise the plan shows a change
		all = append(all, fmt.Errorf("the cluster's settings: %w", errNoSettings))
	}
	if v.seen.Unanswered != nil {
		all = append(all, v.seen.Unanswered)
	}
	for _, err := range v.seen.PlatformErrs { // the plan reports the others, unless the refresh fails
		if len(all) > 0 || errors.Is(err, gcemodel.ErrPermission) {
			all = append(all, err)
		}
	}
	if len(all) == 0 {
		return nil
	}
	err := errors.Join(all...)
	p := &problem.Error{What: "The refresh is incomplete", Why: "\n" + err.Error(), Err: err}
	if drift := v.seen.Platform.Lines(); len(drift) > 0 {
		p.Why += "\n\nThis drift was found, and may be the cause:\n" + lines(drift)
	}
	return p
}

// notDrift returns a copy of a verdict whose remedies for unreachable nodes add that their changes in the plan are not drift.
func notDrift(v health.Verdict) health.Verdict {
	v.Findings = slices.Clone(v.Findings)
	for i, f := range v.Findings {
		if f.Kind == health.Unreachable {
			v.Findings[i].Remedy = join(f.Remedy, "The plan shows a change for a node that it could not observe, which is not evidence of drift. "+
				"With read_only in the provider, such a plan fails instead.")
		}
	}
	return v
}

// unobservedNodes is the part of unobserved that concerns single nodes.
func unobservedNodes(seen plan.Observation, names []string) []error {
	var all []error
	absent := func(s platform.Step) bool { return s.Impact == platform.Starts || s.Impact == platform.Creates }
	for _, name := range names {
		_, reported := seen.Pending[name]
		switch n := seen.Nodes[name]; {
		case !n.Reachable() && !slices.ContainsFunc(seen.Platform[name], absent):
			all = append(all, fmt.Errorf("node %s: %w", name, n.Err))
		case n.Reachable() && !reported:
			all = append(all, fmt.Errorf("node %s: %w", name, errNoPending))
		}
	}
	return all
}
