// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
)

// specs sends every node its spec. Then it restarts the engines that are still hung, as far as the plan allows it.
func (w *Apply) specs(ctx context.Context) error {
	hung := observe.Unresponsive(ctx, w.Platform, w.Plan.Of(plan.KindRestartHung, plan.KindStartAgent).Nodes())
	if err := w.putSpecs(ctx, w.made); err != nil {
		return err
	}
	for _, name := range hung {
		w.Step("%s", plan.RestartsHung(name))
		if err := w.Restart(ctx, name); err != nil {
			return fmt.Errorf("node %s: restart the engine: %w", name, err)
		}
	}
	return nil
}
