// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A restore must not coincide with the removal of a dead server. Consul 1.21.4 keeps replicating to a removed server for a while.
// If the server rejoins meanwhile, it gets the restored snapshot twice. The second one deletes entries that it has acknowledged, and
// it then panics at every start.
const (
	// removalTime is how long autopilot may take to remove a dead server.
	removalTime = 20 * time.Second
	// replicationTime is how long the leader may keep trying to reach a removed one.
	replicationTime = 30 * time.Second
	settlePoll      = time.Second
)

// Settle must precede a restore. If a server was missing lately, it waits until the restore does that server no harm. One that
// autopilot does not remove needs no more time.
func (f Fleet) Settle(ctx context.Context, progress func(string, ...any)) error {
	const limit = removalTime + replicationTime
	start := time.Now()
	completeAt := start
	for waits := false; ; waits = true {
		fence, err := f.Fence(ctx)
		if fence.Unknown() == nil {
			completeAt = time.Now()
		}
		settled, stays := time.Since(f.c.missedAt) >= replicationTime, time.Since(completeAt) >= removalTime
		if err != nil || settled || stays || time.Since(start) >= limit {
			return err
		}
		if !waits {
			progress("A server of Consul was missing. Waiting up to %v for its cluster to settle", limit)
		}
		if !retry.Sleep(ctx, settlePoll) {
			return ctx.Err()
		}
	}
}
