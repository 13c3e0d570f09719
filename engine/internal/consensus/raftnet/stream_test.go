// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func TestPeer(t *testing.T) {
	for _, p := range []peernet.Peer{{ID: "b", Addr: "127.0.0.1:8300"}, {ID: "b.7c1e90d2", Addr: "[::1]:8300"}, {ID: "b", Addr: ""}} {
		if got := peerOf(target(raft.ServerID(p.ID), raft.ServerAddress(p.Addr))); got != p {
			t.Errorf("%+v became %+v", p, got)
		}
		if node := peernet.NodeOf(p.ID); node != "b" {
			t.Errorf("%s is of node %q", p.ID, node)
		}
	}
}
