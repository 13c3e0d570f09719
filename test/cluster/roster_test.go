// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestMembers: every node knows what the leader does, and the next leader goes on from there, also about a server that it
// cannot ask, so that nobody who waits for a change is woken by an election. A node that starts alone knows whom it belongs
// to. Seen to fail with a leader that begins anew.
func TestMembers(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		members := func(name string, how httpapi.Consistency) httpapi.Members {
			t.Helper()
			all, _, err := c.Node(name).Members(t.Context(), "default", how)
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		var index uint64
		Eventually(t, "every node knows all", func() error {
			index = members(leader, httpapi.Default).Index
			for _, name := range c.Names() {
				all := members(name, httpapi.Stale)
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
		Eventually(t, "another server leads", func() error {
			err := c.Node(leader).TransferLeader(t.Context(), "default", "")
			if State(c.Node(leader), "default") != "Leader" {
				err = nil // an attempt may take longer than raft waits for it
			}
			return err
		})
		next := c.LeaderOther("default", leader)
		all := members(leader, httpapi.Default)
		if all.Index != index || all.Leader != next {
			t.Errorf("after an election: %+v, and the index was %d", all, index)
		}
		for _, m := range all.Servers {
			if m.NodeID != "node-"+m.Node {
				t.Errorf("%s forgot who %s is: %+v", next, gone, m)
			}
		}
		for _, name := range c.Names() {
			c.Stop(name)
		}
		c.Start(leader)
		for _, m := range members(leader, httpapi.Stale).Servers {
			if m.Alive != (m.Node == leader) || m.Address == "" {
				t.Errorf("alone: %+v", m)
			}
		}
	})
}
