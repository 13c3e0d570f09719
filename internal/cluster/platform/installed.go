// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import "context"

// BinaryKeeper is a Platform that knows which binary its nodes have while their agents do not run.
type BinaryKeeper interface {
	// HasBinary reports whether the binary with this SHA-256 sum is known to be the one that was installed last.
	HasBinary(ctx context.Context, sum string) bool
}
