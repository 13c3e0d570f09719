// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Read implements resource.Resource. An unresponsive node causes a warning, or an error if the provider is read-only.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	env.RetryRead(ctx, req, resp, r.read)
}

var errNoSettings = errors.New("no server is ready to return them")

// unobserved returns the parts of the cluster that the observation could not compare with the configuration, or nil. A node whose
// machine the platform reports as stopped or missing was observed: that is drift.
func (v observation) unobserved(names []string) *problem.Error {
	all := env.UnobservedNodes(v.seen, names)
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
