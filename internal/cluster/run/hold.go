// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Finished records that the apply which makes the cluster came to its end.
func (w *Apply) Finished(ctx context.Context) error {
	w.Hold.Unfinished = false
	w.Hold.Revision++
	return w.Platform.SetHold(ctx, w.ID, *w.Hold)
}

// Protect puts on record whether an existing cluster is protected. It comes before all else that an
// apply does, so that what is in the way of that does not keep a protection from being lowered. A state that
// has lost the cluster does not change it.
func (w *Apply) Protect(ctx context.Context, word string, changed bool) error {
	was, err := w.Platform.Hold(ctx, w.ID)
	if err != nil {
		return err
	}
	switch {
	case was == nil && word != "" && w.Want.Cloud != nil: // another tool has removed the labels that recorded the hold
		was = &platform.Hold{Word: word}
	case was == nil && !changed: // a cluster of the first release stays one that it can read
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
