// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A cluster has one place, and any number of states may name it. So its place has on record who
// holds it (platform.Hold), and whether it is protected. A creation that finds a cluster takes it over, and
// the plan says so; only what an interrupted apply left is gone on with silently. With that the
// state which had it before has lost it, and does not destroy it any more: another workspace's, or
// that of the old cluster where create_before_destroy has the new one made first, in the same place.

// heldKey is of the private state.
const heldKey = "hold"

// held is what a state knows of its hold on the cluster.
type held struct {
	Word string `json:"word"` // platform.Hold's
	// Protected is deletion_protection, for the plan of a replacement: that gets nothing else of the old cluster.
	Protected bool `json:"protected,omitempty"`
	// Lost: this state was to destroy the cluster, and another one has taken it over. The next refresh forgets it.
	Lost bool `json:"lost,omitempty"`
	// Restore means that the restore or the ACL setup of a new cluster is not known to be complete.
	Restore bool `json:"restore,omitempty"`
	// Dying and Unseen are of the last refresh: the cluster is half destroyed, or cannot be looked at.
	Dying  bool           `json:"dying,omitempty"`
	Unseen *problem.Error `json:"unseen,omitempty"`
	// Loss is set when the last refresh found that all data of the cluster is lost.
	Loss *totalLoss `json:"loss,omitempty"`
	// Lowers: the plan lowers the protection and does nothing else.
	Lowers bool `json:"lowers,omitempty"`
}

// private is the framework's private state.
type private interface {
	GetKey(ctx context.Context, key string) ([]byte, diag.Diagnostics)
	SetKey(ctx context.Context, key string, value []byte) diag.Diagnostics
}

// heldIn reads the private state; ok is false where it has nothing, as that of the first release.
func heldIn(ctx context.Context, from private, ds *diag.Diagnostics) (h held, ok bool) {
	return load[held](ctx, from, heldKey, ds)
}

func (h held) keep(ctx context.Context, in private, ds *diag.Diagnostics) {
	store(ctx, in, heldKey, h, ds)
}
