// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Finished records that the apply that created the cluster has completed.
func (w *Apply) Finished(ctx context.Context) error {
	w.Hold.Unfinished = false
	w.Hold.Revision++
	return w.Platform.SetHold(ctx, w.ID, *w.Hold)
}

// Protect records whether an existing cluster is protected from deletion. It runs before the rest of an apply, so that
// the protection can be disabled even if later steps fail. It does nothing if another state has adopted the cluster.
func (w *Apply) Protect(ctx context.Context, word string, changed bool) error {
	was, err := w.Platform.Hold(ctx, w.ID)
	if err != nil {
		return err
	}
	switch {
	case was == nil && word != "" && w.Want.Cloud != nil: // another tool has removed the ownership labels
		was = &platform.Hold{Word: word}
	case was == nil && !changed: // keep a cluster of the first release readable by that release
		return nil
	case was == nil:
		was = &platform.Hold{Word: word}
	case was.Word != word, was.Protected == w.Want.Protected && !was.Unfinished:
		return nil
	}
	next := *was
	next.Protected, next.Unfinished, next.Revision = w.Want.Protected, false, was.Revision+1
	return w.Platform.SetHold(ctx, w.ID, next)
}
