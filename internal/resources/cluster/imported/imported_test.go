// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package imported

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// TestImportListsAllServers checks that an import must list the machines of all servers.
func TestImportListsAllServers(t *testing.T) {
	d := clustertest.OnMachines()
	f := &Config{Cluster: d, nodes: map[string]config.Node{"a": {}, "b": {}, "c": {}}}
	if p := f.checkAllServersListed(d.Location); p != nil {
		t.Errorf("all are named: %v", p)
	}
	if p := f.checkAllServersListed(spec.Location{Directory: "/srv/orders"}); p != nil {
		t.Errorf("on this machine: %v", p)
	}
	delete(d.Location.Machines, "b")
	if p := f.checkAllServersListed(d.Location); p == nil || !strings.Contains(p.Why, "b is a server of the cluster") {
		t.Errorf("got %v", p)
	}
}

// TestObjects checks that an import writes only each node's overrides, and that they reproduce the node.
func TestObjects(t *testing.T) {
	d := clustertest.ThreeNodes()
	clustertest.SetNode(&d, "c", func(n *spec.Node) { n.LogStore.Backend, n.Voter = "boltdb", false })
	f := &Config{Cluster: d, log: d.Nodes["a"].LogStore}
	for name, o := range f.objects() {
		if o.Voter != d.Nodes[name].Voter || o.RaftLogStore.Over(f.log) != d.Nodes[name].LogStore {
			t.Errorf("node %s: %+v", name, o)
		}
		if own := o.RaftLogStore != nil; own != (name == "c") {
			t.Errorf("node %s has an override: %t", name, own)
		}
	}
}
