// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
)

// In a cluster without a configured ID, a store must still match after a server changes its address. Without keepID,
// the store is refused as foreign.
func TestMovedServerKeepsItsCluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	load := func(other string) *config.Config {
		c, err := (&config.File{DataDir: dir, BindAddr: "127.0.0.1", RetryJoin: []string{"a=127.0.0.1:8300", "b=" + other}}).Config()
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
