// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// reboots holds back the stops that only reboot a machine, until the provisioning steps have installed their updates.
type reboots struct{ held, released bool }

// holdReboots returns the stops that are not held back. The reboot of a hung machine is not, because it may
// be the repair, and the apply would otherwise skip the node.
func (w *Apply) holdReboots(ctx context.Context, stops []platform.Stop) []platform.Stop {
	if w.reboots.released {
		return stops
	}
	now := slices.DeleteFunc(slices.Clone(stops), func(s platform.Stop) bool {
		if !s.Reboots {
			return false
		}
		mayRepair := s.MayRevive && w.stillSilent(ctx, s.Node)
		return !mayRepair
	})
	w.reboots.held = w.reboots.held || len(now) < len(stops)
	return now
}

// reboot reboots machines like any other stop, while the others serve.
func (w *Apply) reboot(ctx context.Context) error {
	if !w.reboots.held && len(w.Plan.Of(plan.KindReboot)) == 0 {
		return nil
	}
	w.reboots.released = true
	if _, err := w.machines(ctx); err != nil {
		return err
	}
	if err := w.awaitAllIdle(ctx); err != nil {
		return err
	}
	return w.waitReady(ctx)
}
