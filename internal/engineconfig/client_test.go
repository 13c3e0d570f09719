// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// TestClientOfSpec checks that the spec of a client node yields a client configuration that joins the servers. The node
// stays a member across restarts unless the cluster's rules make it leave.
func TestClientOfSpec(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		s := (&agentapi.Spec{
			Cluster: agentapi.Cluster{Name: "orders", ID: "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"}, Node: "d",
			Servers:     []agentapi.Server{{Name: "a", Address: "127.0.0.2:8300", Voter: true}},
			Clients:     []agentapi.ClientNode{{Name: "d", Address: "127.0.0.1:8300"}},
			ServerRules: agentapi.ServerRules{LeaveOnTerminate: leaves},
		}).WithDefaults()
		if err := s.Validate(); err != nil {
			t.Fatal(err)
		}
		text, err := json.Marshal(FromSpec(s, nil, ""))
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "engine.json")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		said, err := Load([]string{path}, nil)
		if err != nil {
			t.Fatal(err)
		}
		c, err := said.File.Config()
		if err != nil {
			t.Fatal(err)
		}
		if c.Client == nil || !slices.Equal(c.Client.Join, []string{"127.0.0.2:8300"}) || c.NodeID != NodeID(s.Cluster.ID, "d") {
			t.Errorf("%s is the configuration %+v, %+v", text, c, c.Client)
		}
		if c.Leaves(false) != leaves {
			t.Errorf("leave_on_terminate = %t: it leaves: %t", leaves, c.Leaves(false))
		}
	}
}
