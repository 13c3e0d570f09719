// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// In a cluster without a configured ID, a store must still match after a server changes its address. Without keepID,
// the store is refused as foreign.
func TestMovedServerKeepsItsCluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	load := func(other string) *engineconfig.Config {
		c, err := (&engineconfig.File{DataDir: dir, BindAddr: "127.0.0.1", RetryJoin: []string{"a=127.0.0.1:8300", "b=" + other}}).Config()
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := load("127.0.0.2:8300")
	if err := initStores(c, hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	moved := load("127.0.0.3:8300")
	if moved.Cluster.ID == c.Cluster.ID {
		t.Fatal("the ID does not depend on the addresses, so this test is ineffective")
	}
	keepID(moved)
	if _, err := store.Check(dir, store.Identity{Cluster: moved.Cluster.Name, ClusterID: moved.Cluster.ID, Node: moved.Node, NodeID: moved.NodeID}); err != nil {
		t.Error(err)
	}
}

// A seed that has rejoined its cluster has the node ID of the second one, and may be given the complete list later. The test fails
// if keepID derives the node ID from the stored cluster ID.
func TestRejoinedSeedKeepsItsNodeID(t *testing.T) {
	const first, second = "5f1d3c52-0000-4000-8000-000000000001", "5f1d3c52-0000-4000-8000-000000000002"
	for _, tc := range []struct {
		name, clusterID, nodeID string
		want                    error
	}{
		{"derived IDs", "", "", nil},
		{"a configured cluster", first, "", nil},
		{"another cluster", second, "", store.ErrForeign},
		{"another node", "", "5f1d3c52-0000-4000-8000-000000000003", store.ErrForeign},
	} {
		dir := filepath.Join(t.TempDir(), "store")
		f := engineconfig.File{DataDir: dir, NodeID: tc.nodeID, BindAddr: "127.0.0.1", RetryJoin: []string{"a=127.0.0.1:8300", "b=127.0.0.2:8300"}}
		f.Cluster.ID = tc.clusterID
		c, err := f.Config()
		if err != nil {
			t.Fatal(err)
		}
		if err := store.Create(dir, store.Identity{Cluster: c.Cluster.Name, ClusterID: first, Node: "a", NodeID: engineconfig.NodeID(second, "a")}); err != nil {
			t.Fatal(err)
		}
		keepID(c)
		_, err = store.Check(dir, store.Identity{Cluster: c.Cluster.Name, ClusterID: c.Cluster.ID, Node: c.Node, NodeID: c.NodeID})
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
		}
	}
}
