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
