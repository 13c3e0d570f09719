// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package belonging

import (
	"slices"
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

// IsRecent reports whether a move is still reported. The zero Move is not.
func (m Move) IsRecent(now time.Time) bool { return now.Sub(m.At) <= reportTime }

// IsValid reports whether a client node can have made a move.
func (m Move) IsValid() bool {
	const maxID = 64
	return m.From != "" && len(m.From) <= maxID && slices.Contains([]Evidence{Continues, InPlace, Redirected, Chosen}, m.Because)
}

// Problems returns the notice of a recent move.
func (m Move) Problems(now time.Time) []api.Problem {
	if !m.IsRecent(now) {
		return nil
	}
	next := "If that cluster still runs, and is this node's own, run holdfast join -other-cluster with the address of one of its servers"
	if m.Because == Member {
		next = "Add the other servers to this server's retry_join, so that it finds them after the loss of its disk"
	}
	return []api.Problem{{
		Kind: string(health.ChangedCluster),
		What: "this node has moved here from the cluster with the ID " + m.From,
		Why:  "it did so at " + m.At.UTC().Format(time.RFC3339) + ", because " + string(m.Because),
		Next: next + ". This notice expires after a day",
	}}
}
