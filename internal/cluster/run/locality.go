// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// localities returns the default locality of each server, from its zone.
func (w *Apply) localities(ctx context.Context) map[string]string {
	placed := w.Want
	if len(placed.Unplaced()) > 0 {
		// Without the zones, the agents keep their previous localities, and the next apply tries again.
		zones, _ := platform.PlacesOf(ctx, w.Platform, w.Want.Platform(w.ID, w.Binary, w.Known))
		placed = placed.WithZones(zones)
	}
	all := map[string]string{}
	for _, name := range placed.Servers() {
		all[name] = placed.ZoneLocality(name)
	}
	return all
}
