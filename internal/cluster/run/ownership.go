// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Finished records that the apply that created the cluster has completed.
func (w *Apply) Finished(ctx context.Context) error {
	w.Ownership.Unfinished = false
	w.Ownership.Revision++
	return w.Platform.SetOwnership(ctx, w.ID, *w.Ownership)
}

// Protect records whether an existing cluster is protected from deletion. It runs before the rest of an apply, so that
// the protection can be disabled even if later steps fail. It does nothing if another state has adopted the cluster.
func (w *Apply) Protect(ctx context.Context, word string, changed bool) error {
	was, err := w.Platform.Ownership(ctx, w.ID)
	if err != nil {
		return err
	}
	switch {
	case was == nil && word != "" && w.Want.Cloud != nil: // another tool has removed the ownership labels
		was = &platform.Ownership{OwnerID: word}
	case was == nil && !changed: // keep a cluster of the first release readable by that release
		return nil
	case was == nil:
		was = &platform.Ownership{OwnerID: word}
	case was.OwnerID != word, was.Protected == w.Want.Protected && !was.Unfinished:
		return nil
	}
	next := *was
	next.Protected, next.Unfinished, next.Revision = w.Want.Protected, false, was.Revision+1
	return w.Platform.SetOwnership(ctx, w.ID, next)
}
