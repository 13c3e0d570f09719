// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

// Each case is what server a makes of its entry for server b.
func TestUpdateKeepsRemovedServers(t *testing.T) {
	const dropped = -1
	now := time.Unix(10_000, 0)
	for _, tc := range []struct {
		name          string
		inRaft        bool
		status        gossip.Status
		role          string
		removed, want int64
	}{
		{name: "a member has failed", inRaft: true, status: gossip.Failed},
		{name: "it is removed", status: gossip.Failed, want: 10_000},
		{name: "it stays away", status: gossip.Failed, removed: 9_000, want: 9_000},
		{name: "gossip has restarted", removed: 9_000, want: 9_000},
		{name: "the timeout has passed", removed: 6_000, want: dropped},
		{name: "it has left", status: gossip.Left, removed: 9_000, want: dropped},
		{name: "it returns", status: gossip.Alive, role: "consul", removed: 9_000},
		{name: "it returns as a client node", status: gossip.Alive, role: "node", removed: 9_000, want: dropped},
		{name: "it is added again", inRaft: true, removed: 6_000},
	} {
		a := contract.Server{Name: "a", Address: "a:8300", Voter: true}
		b := contract.Server{Name: "b", Address: "b:8300", Voter: true, Removed: tc.removed}
		e := Evidence{Self: "a", Now: now, ReconnectTimeout: time.Hour}
		if tc.inRaft {
			e.Raft.Servers = []api.RaftServer{{Node: "b", Address: "first:8300"}}
		}
		if tc.status != gossip.None {
			e.Members = []gossip.Member{{Name: "b", Address: b.Address, Status: tc.status, Tags: map[string]string{"role": tc.role}}}
		}
		got := Update([]contract.Server{a, b}, e)
		want := []contract.Server{a}
		if tc.want != dropped {
			b.Removed = tc.want
			want = append(want, b)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", tc.name, diff)
		}
	}
}
