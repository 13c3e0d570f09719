// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package imported

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
)

func anyLog() *rapid.Generator[options.RaftLogStore] {
	return rapid.Custom(func(t *rapid.T) options.RaftLogStore {
		return options.RaftLogStore{
			Backend:         rapid.SampledFrom(options.Backends).Draw(t, "backend"),
			DisableLogCache: rapid.Bool().Draw(t, "cache"),
			Verification:    options.Verification{Enabled: rapid.Bool().Draw(t, "verification"), Interval: rapid.SampledFrom([]string{"60s", "5m"}).Draw(t, "interval")},
			BoltDB:          options.BoltDB{NoFreelistSync: rapid.Bool().Draw(t, "freelist")},
			WAL:             options.WAL{SegmentSizeMB: rapid.IntRange(1, 3).Draw(t, "segment")},
		}
	})
}

// TestOverlay checks that a node's imported overrides, applied to the cluster's log store, reproduce the node's log
// store. A node that matches the cluster has no overrides.
func TestOverlay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base, node := anyLog().Draw(t, "cluster"), anyLog().Draw(t, "node")
		o := config.LogStoreOf(node, base)
		if got := o.Over(base); got != node {
			t.Errorf("%+v over %+v is %+v", o, base, got)
		}
		if (o == nil) != (node == base) {
			t.Errorf("%+v is %+v over %+v", node, o, base)
		}
	})
}
