// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestMembers checks that every node has the leader's member list, and that the next leader continues from that list,
// even for an unreachable server. An election therefore does not wake blocking queries. A node that starts alone still
// lists its peers. The test fails if a new leader rebuilds the list from scratch.
func TestMembers(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		members := func(name string, how node.Consistency) node.Members {
			t.Helper()
			all, _, err := c.Node(name).Members(t.Context(), "default", how)
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		var index uint64
		Eventually(t, "every node to have the full member list", func() error {
			index = members(leader, node.Default).Index
			for _, name := range c.Names() {
				all := members(name, node.Stale)
				if all.Index != index || len(all.Servers) != 3 {
					return fmt.Errorf("%s has %+v, the leader index %d", name, all, index)
				}
				for _, m := range all.Servers {
					if m.NodeID != "node-"+m.Node || m.Version != "test" || !m.Alive || !m.Voter {
						return fmt.Errorf("%s has %+v", name, m)
					}
				}
			}
			return nil
		})
		gone := c.Follower("default")
		c.Stop(gone)
		Eventually(t, "another server to lead", func() error {
			err := c.Node(leader).TransferLeader(t.Context(), "default", "")
			if State(c.Node(leader), "default") != "Leader" {
				err = nil // a transfer may succeed after raft has timed it out
			}
			return err
		})
		next := c.LeaderOther("default", leader)
		all := members(leader, node.Default)
		if all.Index != index || all.Leader != next {
			t.Errorf("after an election: %+v, and the index was %d", all, index)
		}
		for _, m := range all.Servers {
			if m.NodeID != "node-"+m.Node {
				t.Errorf("%s lost the node ID of %s: %+v", next, gone, m)
			}
		}
		for _, name := range c.Names() {
			c.Stop(name)
		}
		c.Start(leader)
		for _, m := range members(leader, node.Stale).Servers {
			if m.Alive != (m.Node == leader) || m.Address == "" {
				t.Errorf("member reported by a node that started alone: %+v", m)
			}
		}
	})
}
