// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestLogVerdict checks that the most urgent state wins, and that a healthy log is reported as healthy.
func TestLogVerdict(t *testing.T) {
	armed := func(path string) api.Side { return api.Side{Path: path, Armed: true, Healthy: true} }
	sick := api.Side{Path: "/side", Armed: true}
	for name, tc := range map[string]struct {
		log  api.Failover
		want api.LogVerdict
	}{
		"healthy":  {api.Failover{Mode: "side-disk", Active: "primary", Sides: []api.Side{armed("/side")}}, api.LogVerdict{State: api.LogProtected, Side: "/side"}},
		"disabled": {api.Failover{Mode: "disabled", Active: "primary"}, api.LogVerdict{State: api.LogFixed}},
		"failed over for a disk that hangs": {
			api.Failover{Mode: "side-disk", Active: "secondary", HungNS: int64(3 * time.Second), LastSwitch: &api.Switch{Reason: "an append is late"}, Sides: []api.Side{armed("/side")}},
			api.LogVerdict{State: api.LogFailedOver, Side: "/side", Why: "an append is late", Hung: 3 * time.Second},
		},
		"failed over for a disk that fails": {
			api.Failover{Mode: "side-disk", Active: "secondary", PrimaryError: "input/output error", LastSwitch: &api.Switch{Reason: "an append failed"}, Sides: []api.Side{sick}},
			api.LogVerdict{State: api.LogFailedOver, Side: "/side", Why: "input/output error"},
		},
		"failed over to a side disk that also hangs": {
			api.Failover{Mode: "side-disk", Active: "secondary", HungNS: int64(3 * time.Second), Off: "the side has not answered for 2s", Sides: []api.Side{sick}},
			api.LogVerdict{State: api.LogDiskHangs, Side: "/side", Why: "the side has not answered for 2s", Hung: 3 * time.Second},
		},
		"fails": {
			api.Failover{Mode: "side-disk", Active: "primary", PrimaryError: "input/output error", Sides: []api.Side{armed("/side")}},
			api.LogVerdict{State: api.LogDiskFails, Side: "/side", Why: "input/output error"},
		},
		"hangs without failover": {api.Failover{Mode: "disabled", Active: "primary", HungNS: int64(time.Minute)}, api.LogVerdict{State: api.LogDiskHangs, Hung: time.Minute}},
		"is slow":                {api.Failover{Mode: "disabled", Active: "primary", HungNS: int64(api.Hanging) - 1}, api.LogVerdict{State: api.LogFixed}},
		"no side armed": {
			api.Failover{Mode: "side-disk", Active: "primary", Off: "the side is read-only", Sides: []api.Side{{Path: "/side"}}},
			api.LogVerdict{State: api.LogUnprotected, Why: "the side is read-only"},
		},
		"armed but disabled by its settings": {
			api.Failover{Mode: "side-disk", Active: "primary", Off: "the threshold is too high", Sides: []api.Side{armed("/side")}},
			api.LogVerdict{State: api.LogUnprotected, Side: "/side", Why: "the threshold is too high"},
		},
		"unresponsive side disk": {api.Failover{Mode: "side-disk", Active: "primary", Sides: []api.Side{sick}}, api.LogVerdict{State: api.LogSideSick, Side: "/side"}},
	} {
		if diff := cmp.Diff(tc.want, tc.log.Verdict()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestPartitionVerdict(t *testing.T) {
	for _, tc := range []struct {
		partition api.Partition
		state     api.PartitionState
		why       string
	}{
		{api.Partition{State: "Leader", Leader: "a"}, api.PartitionServing, ""},
		{api.Partition{State: "Candidate"}, api.PartitionLeaderless, ""},
		{api.Partition{State: "Waiting", Waiting: "for b"}, api.PartitionJoining, "for b"},
		{api.Partition{State: "Follower", Leader: "a", Waiting: "for a vote"}, api.PartitionJoining, "for a vote"},
		{api.Partition{State: "Shutdown", Leader: "a"}, api.PartitionFailed, "it has shut down"},
		{api.Partition{State: "Follower", Leader: "a", Waiting: "for a vote", Error: "the disk is full"}, api.PartitionFailed, "the disk is full"},
	} {
		if state, why := tc.partition.Verdict(); state != tc.state || why != tc.why {
			t.Errorf("%+v: %s, %q", tc.partition, state, why)
		}
	}
}

// TestLeaders checks that the leader reported by a partitioned node with an old term is ignored in favor of a newer
// term.
func TestLeaders(t *testing.T) {
	node := func(partitions ...api.Partition) *api.NodeStores {
		return &api.NodeStores{Stores: []api.Store{{Partitions: partitions}}}
	}
	got := api.Leaders(nil,
		node(api.Partition{Name: "default", Term: 4, Leader: "a"}, api.Partition{Name: "p2", Term: 7, Leader: "a"}),
		node(api.Partition{Name: "default", Term: 5}, api.Partition{Name: "p2", Term: 8}),
		node(api.Partition{Name: "default", Term: 5, Leader: "b"}),
	)
	if diff := cmp.Diff(map[string]string{"default": "b", "p2": ""}, got); diff != "" {
		t.Error(diff)
	}
}
