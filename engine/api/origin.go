// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import "time"

// Origin is what a server knows about where its cluster comes from. Client nodes use it to tell a rebuilt cluster from a neighbour.
// It follows from the timeline, and so omits what that has dropped.
type Origin struct {
	// BootstrappedAt is when the cluster was created, or zero.
	BootstrappedAt time.Time `json:"bootstrapped_at,omitzero"`
	// Predecessors are the clusters that this one has taken over from.
	Predecessors []Predecessor `json:"predecessors,omitempty"`
	// YieldsTo is the ID of the cluster for which this server has stopped serving a second one.
	YieldsTo string `json:"yields_to,omitempty"`
}

// A Predecessor is a cluster whose backup was restored, or a second cluster that its only server has abandoned.
type Predecessor struct {
	ClusterID string    `json:"cluster_id"`
	At        time.Time `json:"at"`
	// Node is the server that has abandoned it. It is empty for a restore.
	Node string `json:"node,omitempty"`
}
