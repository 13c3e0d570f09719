// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// planning is a fake platform that reports pending steps.
type planning struct {
	clustertest.Platform
	pending platform.Pending
	err     error
}

func (p *planning) Pending(context.Context, platform.Cluster) (platform.Pending, error) {
	return p.pending, p.err
}

// TestObserveCloud checks that a refresh warns if Compute Engine does not respond. An impossible change is reported
// by the plan of the new configuration, not by the refresh of the old one. The test fails if all errors from Pending
// are ignored.
func TestObserveCloud(t *testing.T) {
	for name, tc := range map[string]struct {
		pending platform.Pending
		err     error
		want    []string // expected pending steps
		told    string
	}{
		"the firewall": {pending: platform.Pending{"": {{Text: "create firewall rule holdfast-orders-nodes"}}}, want: []string{"gce: create firewall rule holdfast-orders-nodes"}},
		"unresponsive": {err: &problem.Cause{What: "what is in the project", Err: fmt.Errorf("disks.list: %w", model.ErrTemporary)}, want: []string{}, told: plan.NoCloud},
		"refused":      {err: &problem.Cause{What: "disk d cannot be changed as requested", Err: model.ErrTaken}, want: []string{}},
	} {
		t.Run(name, func(t *testing.T) {
			v := observeCluster(t.Context(), &planning{pending: tc.pending, err: tc.err}, "id", spec.Cluster{Cloud: &model.Machines{}}, nil)
			if diff := cmp.Diff(tc.want, v.pending); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
			var told []string
			for _, p := range v.warnings {
				told = append(told, p.What)
			}
			if got := strings.Join(told, ", "); got != tc.told {
				t.Errorf("warnings: got %q, want %q", got, tc.told)
			}
		})
	}
}
