// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// narrow removes from shared resources what only the old configuration needed. It is the last stage, because that may
// include the apply's own access to the machines.
func (w *Apply) narrow(ctx context.Context) error {
	p, ok := w.Platform.(platform.Narrower)
	if !ok {
		return nil
	}
	return p.Narrow(ctx, w.request(), w.report)
}
