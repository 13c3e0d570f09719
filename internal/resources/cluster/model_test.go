// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
)

func anyLog() *rapid.Generator[agentapi.RaftLogStore] {
	return rapid.Custom(func(t *rapid.T) agentapi.RaftLogStore {
		return agentapi.RaftLogStore{
			Backend:         rapid.SampledFrom(agentapi.Backends).Draw(t, "backend"),
			DisableLogCache: rapid.Bool().Draw(t, "cache"),
			Verification:    agentapi.Verification{Enabled: rapid.Bool().Draw(t, "verification"), Interval: rapid.SampledFrom([]string{"60s", "5m"}).Draw(t, "interval")},
			BoltDB:          agentapi.BoltDB{NoFreelistSync: rapid.Bool().Draw(t, "freelist")},
			WAL:             agentapi.WAL{SegmentSizeMB: rapid.IntRange(1, 3).Draw(t, "segment")},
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

// TestEffectiveHidesNothing checks that drift in any spec attribute appears in "effective", either as its own attribute
// or in spec_differences.
func TestEffectiveHidesNothing(t *testing.T) {
	d := clustertest.ThreeNodes()
	want, _ := d.NodeSpec("an id", "a", clustertest.Machines(d))
	all := agentapi.Diff(nil, want)
	var hidden []string
	for _, c := range all {
		if !slices.ContainsFunc(differences(&agentapi.Spec{}, want), func(line string) bool {
			return len(line) > len(c.Attribute) && line[:len(c.Attribute)+1] == c.Attribute+":"
		}) {
			hidden = append(hidden, c.Attribute)
		}
	}
	// These are attributes of effective. false → false is not a difference.
	shown := []string{"raft_logstore.backend", "raft_logstore.boltdb.no_freelist_sync", "raft_logstore.disable_log_cache",
		"raft_logstore.verification.enabled", "raft_logstore.verification.interval", "raft_logstore.wal.segment_size_mb",
		"server.leave_on_terminate", "server.rejoin_after_leave", "server.skip_leave_on_interrupt", "wal_failover.mode"}
	if diff := cmp.Diff(shown, hidden); diff != "" {
		t.Error(diff)
	}
}
