// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// followSettings wakes all sessions when the settings change or the cluster closes, because an idle client node pings too
// rarely to learn of that in time. It polls, because Access and Closed announce no changes.
func (p *Publisher) followSettings(ctx context.Context) {
	var last rules
	for retry.Sleep(ctx, aclRest) {
		c := p.catalog()
		now := rules{settings: c.Settings().Index}
		if now.on, now.allows = p.cfg.Access.On(); now != last || p.cfg.Closed() != nil {
			p.wakeAll()
		}
		last = now
	}
}
