// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// confirmAfter is the pause before a failed read is repeated. It is short, because the other servers wait only briefly for
// one that is starting.
const confirmAfter = 500 * time.Millisecond

// Confirmed calls read, and calls it once more after a pause if a file was unreadable. A single failed read must not cost
// a server its log.
func Confirmed[T any](ctx context.Context, read func() (T, error)) (T, error) {
	result, err := read()
	if !errors.Is(err, vfs.ErrUnreadable) {
		return result, err
	}
	if !retry.Sleep(ctx, confirmAfter) {
		return result, ctx.Err()
	}
	return read()
}
