// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

func TestFindDuringChangeOfDiskType(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	nodes := []string{"b", "c", "a"}
	for i, kind := range []string{"ssd", "", "pd-ssd"} {
		p := c.open(func(cfg *model.Config) { cfg.SideDisk.Type = kind })
		c.ensure(p, modeltest.Cluster(nodes[:i+1]...))
		found, err := p.Find(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := found.Machines.SideDisk.Type; got != kind {
			t.Errorf("the type is %q, want %q", got, kind)
		}
	}
}

// Only the newest server has Hyperdisks, to which Google assigns a performance.
func TestFindWithMixedSeries(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p := c.open(func(cfg *model.Config) {
		cfg.MachineType = "n2-standard-4"
		cfg.Stores = []machines.Disk{{Type: "ssd"}}
		cfg.SideDisk = cfg.Stores[0]
		cfg.Nodes["b"] = machines.Node{Zone: "us-east4-a", MachineType: "n4-standard-4"}
	})
	c.ensure(p, modeltest.Cluster("a"))
	c.ensure(p, modeltest.Cluster("a", "b"))
	found, err := p.Find(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := found.Machines.Stores[0]; got != (machines.Disk{Type: "ssd"}) {
		t.Errorf("the data disk is %+v", got)
	}
}
