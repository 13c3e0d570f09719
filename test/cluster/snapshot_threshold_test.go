// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// Small writes rewrite a large state only once they add up, or at a configured threshold. The test fails if the compactor
// does not set raft's threshold.
func TestSnapshotsFollowBytes(t *testing.T) {
	tier.Need(t, tier.Long) // it writes 10,000 log entries
	t.Parallel()
	InVirtualTime(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		restart := func(threshold uint64) {
			c.Stop("a")
			c.Config("a").Timing = node.Timing{SnapshotInterval: time.Second, SnapshotThreshold: threshold}
			c.Start("a")
			c.Leader("default")
		}
		snapshots := func() []string {
			time.Sleep(3 * time.Second)
			names, _ := filepath.Glob(filepath.Join(c.Config("a").Stores[0].Path, "raft/default/snapshots/*"))
			return names
		}
		write := func(entries int, wantSnapshot bool) {
			t.Helper()
			before := snapshots()
			for i := range entries {
				c.Put("a", "heartbeat", fmt.Sprint(i))
			}
			after := snapshots()
			if slices.Equal(before, after) == wantSnapshot {
				t.Fatalf("after %d entries, the snapshots went from %v to %v", entries, before, after)
			}
		}
		restart(10)
		for i := range 40 { // 10 MiB, or 10,240 entries
			c.Put("a", fmt.Sprint("data/", i), strings.Repeat("x", 256<<10))
		}
		write(10, true)
		restart(0)
		write(8500, false)
		write(2000, true)
	})
}
