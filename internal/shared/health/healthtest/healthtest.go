// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package healthtest builds the reports of engines for tests.
package healthtest

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Judged returns the stores with the condition that an engine would report for their logs.
func Judged(stores ...api.Store) []api.Store {
	for i := range stores {
		log := &stores[i].Failover
		stores[i].Condition = health.JudgeStore(health.StoreFacts{
			Path: stores[i].Path, Call: time.Duration(log.HungNS), WriteError: log.PrimaryError, OnSide: log.Active == api.Secondary, KeepsUp: log.KeepsUp,
		})
	}
	return stores
}
