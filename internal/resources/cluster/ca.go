// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
)

// caCopiedKey is set in the private state once a data disk was seen to have a copy of the CA. Agents of earlier
// releases keep none, and after all machines are gone no agent can be asked.
const caCopiedKey = "ca_copied"

// noteCACopy sets caCopiedKey if an agent reports a copy.
func noteCACopy(ctx context.Context, nodes observe.Nodes, in private, ds *diag.Diagnostics) {
	for _, n := range nodes {
		if n.Status.PKI != nil && n.Status.PKI.CACopy == agentapi.CACopyCurrent {
			store(ctx, in, caCopiedKey, true, ds)
			return
		}
	}
}

// warnOfNewCA warns if the CA was on boot disks alone and none of them is left. machines is nil if they could not be observed.
func warnOfNewCA(ctx context.Context, want spec.Cluster, known map[string]bool, machines map[string]platform.Machine, in private, ds *diag.Diagnostics) {
	if copied, _ := load[bool](ctx, in, caCopiedKey, ds); want.HasOwnCA() && !copied && bootDisksLost(want, known, machines) {
		ds.Append(diags.Warning(plan.NewCA("all servers are new, and their agents never reported a copy of the CA on a data disk")))
	}
}

// bootDisksLost reports whether the cluster had servers and none of their systems is left. A reinstalled machine is
// listed without stores, and so is a stopped one on Compute Engine.
func bootDisksLost(want spec.Cluster, known map[string]bool, machines map[string]platform.Machine) bool {
	existed := false
	for name, n := range want.Nodes {
		if n.Client { // it has no CA key
			continue
		}
		if m, exists := machines[name]; exists && (want.Cloud != nil || len(m.Stores) > 0) {
			return false
		}
		existed = existed || known[name]
	}
	return existed && machines != nil
}
