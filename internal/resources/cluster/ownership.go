// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A cluster has one location, but any number of states may refer to it. The location therefore records which state owns
// the cluster (platform.Ownership), and whether the cluster is protected. A creation that finds an existing cluster
// adopts it, and the plan announces that; only an interrupted creation is resumed without notice. After an adoption,
// the previous owner can no longer destroy the cluster. That owner may be another workspace, or the old resource when
// create_before_destroy creates its replacement at the same location.

// ownershipKey is the key of the ownership record in the private state.
const ownershipKey = "hold"

// ownership is what a state records about its ownership of the cluster.
type ownership struct {
	OwnerID string `json:"word"` // the owner ID in platform.Ownership
	// Protected copies deletion_protection for the plan of a replacement, which receives only the old resource's
	// private state.
	Protected bool `json:"protected,omitempty"`
	// Lost means that a destroy found that another state had adopted the cluster. The next refresh removes the resource
	// from this state.
	Lost bool `json:"lost,omitempty"`
	// Restore means that the restore or the ACL setup of a new cluster is not known to be complete.
	Restore bool `json:"restore,omitempty"`
	// Destroying means that the last refresh found the cluster partly destroyed. RefreshError is the error if that
	// refresh could not observe the cluster.
	Destroying   bool           `json:"dying,omitempty"`
	RefreshError *problem.Error `json:"unseen,omitempty"`
	// Loss is set when the last refresh found that all data of the cluster is lost.
	Loss *totalLoss `json:"loss,omitempty"`
	// OnlyUnprotects means that the plan only disables deletion protection.
	OnlyUnprotects bool `json:"lowers,omitempty"`
}

// private is the framework's private state.
type private interface {
	GetKey(ctx context.Context, key string) ([]byte, diag.Diagnostics)
	SetKey(ctx context.Context, key string, value []byte) diag.Diagnostics
}

// loadOwnership reads the ownership record from the private state. ok is false if the record is missing, as in states written
// by the first release.
func loadOwnership(ctx context.Context, from private, ds *diag.Diagnostics) (h ownership, ok bool) {
	return load[ownership](ctx, from, ownershipKey, ds)
}

func (h ownership) save(ctx context.Context, in private, ds *diag.Diagnostics) {
	store(ctx, in, ownershipKey, h, ds)
}
