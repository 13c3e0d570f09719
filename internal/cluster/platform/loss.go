// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import (
	"context"
	"errors"
)

// RestoreAdvice is the next step of every error that a loss of all data can cause.
const RestoreAdvice = "If the data disks of all servers are lost, set restore_from to a snapshot or a backup destination and apply."

// ErrDataRemains is returned by Reset when a server of the cluster may still have its data.
var ErrDataRemains = errors.New("a server of the cluster still has a data disk")

// Loss describes a cluster in which no server has a data disk left.
type Loss struct {
	// Remains lists what Reset deletes, one object per line.
	Remains []string
	// Clients names the client nodes that survive. They still have the cluster's CA.
	Clients []string
}

// Resetter is a Platform that can create a cluster again under its old ID after all of its data is lost.
type Resetter interface {
	// Loss returns nil unless it is certain that no server of the cluster has a data disk. A machine or
	// zone that does not respond may have one.
	Loss(ctx context.Context, id string) (*Loss, error)
	// Reset deletes what remains of the servers, so that Ensure creates them like those of a new cluster, and
	// records c.Ownership on what survives. Addresses and firewall rules are kept. It never deletes a data disk: unless
	// Loss reports a loss, it returns ErrDataRemains. progress is as in Ensure.
	Reset(ctx context.Context, c Cluster, progress func(string)) error
}

// LossOf returns the loss of the cluster with that ID, or nil if it may have data or p cannot tell.
func LossOf(ctx context.Context, p Platform, id string) (*Loss, error) {
	r, ok := p.(Resetter)
	if !ok {
		return nil, nil //nolint:nilnil // no loss is known
	}
	return r.Loss(ctx, id)
}
