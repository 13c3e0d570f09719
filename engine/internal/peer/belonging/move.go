// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package belonging

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A Move records that a node has left one cluster for another.
type Move struct {
	From    string    `json:"from"` // the ID of the former cluster
	At      time.Time `json:"at"`
	Because Evidence  `json:"because"`
}

// reportTime is how long the status reports a move.
const reportTime = 24 * time.Hour

// Problems returns the notice of a recent move. The zero Move has none.
func (m Move) Problems(now time.Time) []api.Problem {
	if now.Sub(m.At) > reportTime {
		return nil
	}
	return []api.Problem{{
		Kind: string(health.ChangedCluster),
		What: "this node has moved here from the cluster with the ID " + m.From,
		Why:  "it did so at " + m.At.UTC().Format(time.RFC3339) + ", because " + string(m.Because),
		Next: "If that cluster was not meant to be replaced, stop this node and correct its retry_join. This notice expires after a day",
	}}
}
