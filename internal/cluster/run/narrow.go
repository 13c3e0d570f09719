// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// narrow removes from shared resources what only the old configuration needed. It is the last stage, because that may
// include the apply's own access to the machines.
func (w *Apply) narrow(ctx context.Context) error {
	p, ok := w.Platform.(platform.Narrower)
	if !ok {
		return nil
	}
	return p.Narrow(ctx, w.request(), w.report)
}

// narrow completes the cluster's last stage, which had to wait for the pool's machines.
func (p *Pool) narrow(ctx context.Context) {
	shared, ok := p.Platform.(platform.Narrower)
	if !ok || ctx.Err() != nil {
		return
	}
	if err := shared.NarrowAfterPool(ctx, p.ID, func(line string) { p.Step("%s", line) }); err != nil {
		p.Notices = append(p.Notices, problem.From("The cluster's firewall rules may still admit a former service account", err, "Apply the cluster again."))
	}
}

// checkAccount reports a pool without a service account if the firewall rules would shut out its machines. The rules decide, not
// the cluster's setting, because they stay wide while an older pool lacks the account. A pool that names its network gets only a
// warning, because another rule may admit it.
func (p *Pool) checkAccount(ctx context.Context) error {
	shared, ok := p.Platform.(platform.Narrower)
	if !ok || p.Want.Cloud == nil || p.Want.Cloud.ServiceAccount != "" || p.Want.Cloud.UnmanagedFirewall {
		return nil
	}
	needed, err := shared.NeedsAccount(ctx, p.ID)
	if err != nil || !needed {
		return err
	}
	conflict := problem.Error{Field: "gce.service_account", What: "The cluster's firewall rules do not admit the pool",
		Why:  "they admit only machines with the cluster's service account, which a pool does not inherit",
		Next: "Disable gce.firewall_by_service_account of the cluster. Or set the pool's gce.service_account, which gives it the servers' permissions."}
	if p.Want.Pool.InheritsNetwork {
		conflict.Next += " If a rule of your own admits the pool, set its gce.network and gce.ssh_via. " +
			"Unless the network is in auto mode, also set each node's subnetwork. The pool was not changed."
		return &conflict
	}
	p.Step("the cluster's firewall rules do not admit this pool, which has no service account") // Terraform shows a warning only at the end
	conflict.Next += " If a rule of your own admits the pool, nothing needs to change."
	p.Notices = append(p.Notices, conflict)
	return nil
}
