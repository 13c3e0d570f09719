// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// checksInterval is how often the critical checks are counted.
const checksInterval = 5 * time.Second

// MeasureChecks keeps the gauges of critical checks current. catalog is nil on a client node. Call it during the start only.
func (f *Frontend) MeasureChecks(own *localstate.Agent, catalog func() kv.Catalog) {
	metrics := telemetry.Process()
	f.Every(checksInterval, func(time.Time) {
		metrics.Gauge("checks.critical").Set(float64(own.Critical()))
		if catalog != nil {
			metrics.Gauge("catalog.checks.critical").Set(float64(criticalIn(catalog())))
		}
	})
}

// criticalIn counts with the catalog's index of statuses, so its cost does not depend on the checks that pass.
func criticalIn(c kv.Catalog) (n int) {
	for range c.CheckRows(api.HealthCritical) {
		n++
	}
	return n
}
