// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// Two of three servers return with a raft_multiplier of 5. The test fails without maxRestartGrace.
func TestAbsentVoterWithSlowRaft(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		heartbeat := time.Second
		c := New(t, Options{Configure: func(cfg *node.Config) {
			cfg.Timing.HeartbeatTimeout = heartbeat
			cfg.Timing.ElectionTimeout = heartbeat
		}})
		c.Put("a", "k", "v")
		c.killAll(c.Names()...)
		heartbeat = 5 * time.Second
		started := time.Now()
		c.Start("a")
		c.Start("b")
		c.Put(c.Leader("default"), "k", "w")
		if took := time.Since(started); took >= 5*heartbeat {
			t.Errorf("writes resumed after %v", took)
		}
	})
}
