// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import "context"

// A line is a semaphore that is granted in the order of arrival, and that a caller can stop waiting for.
type line chan struct{}

// enter reports whether the caller was admitted before ctx was done. It must then call leave.
func (l line) enter(ctx context.Context) bool {
	select {
	case l <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (l line) leave() { <-l }
