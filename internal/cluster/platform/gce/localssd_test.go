// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// ssdsOf returns the number of local SSDs of a node's machine, and the names of its persistent disks other than the
// boot disk.
func (c *cloud) ssdsOf(node string) (ssds int, disks []string) {
	c.t.Helper()
	for _, i := range c.project().Instances {
		if i.Node() == node {
			ssds = i.SSDs
			for _, a := range i.Disks {
				if !a.Boot {
					disks = append(disks, a.Disk)
				}
			}
		}
	}
	return ssds, disks
}

// TestDataDisk checks that changing the kind of data disk replaces the machine. The old persistent disk remains until
// Clean, and the node keeps its previous kind of disk if Google rejects the new machine.
func TestDataDisk(t *testing.T) {
	on := func(data string) func(*model.Config) {
		return func(cfg *model.Config) {
			cfg.MachineType, cfg.Stores = "n2-standard-4", []machines.Disk{{Type: "pd-ssd"}}
			cfg.Nodes = maps.Clone(cfg.Nodes)
			b := cfg.Nodes["b"]
			b.DataDisk = data
			cfg.Nodes["b"] = b
		}
	}
	c := newCloud(t, emulator.Config{})
	persistent, local := []string{"orders-b-data-1", "orders-b-side"}, []string{"orders-b-side"}
	is := func(when string, ssds int, disks, all []string) {
		t.Helper()
		has, attached := c.ssdsOf("b")
		var there []string
		for name := range c.ids() {
			if slices.Contains(persistent, name) {
				there = append(there, name)
			}
		}
		slices.Sort(there)
		if diff := cmp.Diff(disks, attached) + cmp.Diff(all, there); has != ssds || diff != "" {
			t.Errorf("%s: %d local SSDs, %s", when, has, diff)
		}
	}
	refused := emulator.Fault{Method: "compute.instances.insert", Call: 1, HTTP: &emulator.HTTPError{Status: 400, Reason: "invalid", Message: "No."}}
	change := func(data string, want error) {
		t.Helper()
		var stopped []string
		_, err := ensureAll(t.Context(), c.open(on(data)), modeltest.Cluster(), func(s platform.Stop) error {
			stopped = append(stopped, s.Node)
			return nil
		})
		if !errors.Is(err, want) || !slices.Equal(stopped, []string{"b"}) {
			t.Errorf("%q: replaced %v, %v", data, stopped, err)
		}
	}

	c.ensure(c.open(on("")), modeltest.Cluster())
	is("made", 0, persistent, persistent)
	c.Inject(refused)
	change("local-ssd", model.ErrInvalid)
	is("the machine with a local SSD was refused", 0, persistent, persistent)
	c.ClearFaults()
	change("local-ssd", nil)
	is("on a local SSD", 1, local, persistent)
	if err := c.open(on("local-ssd")).Clean(t.Context(), modeltest.Cluster(), nil); err != nil {
		t.Error(err)
	}
	is("cleaned", 1, local, local)
	c.settled(c.open(on("local-ssd")), modeltest.Cluster())

	c.Inject(refused)
	change("", model.ErrInvalid)
	is("the machine without a local SSD was refused", 1, local, persistent)
	c.ClearFaults()
	change("", nil)
	is("on a persistent disk again", 0, persistent, persistent)
	c.settled(c.open(on("")), modeltest.Cluster())
}

// TestLocalSSDsRefused checks that invalid local SSD configurations are rejected without calling the API.
func TestLocalSSDsRefused(t *testing.T) {
	for _, tc := range []struct {
		machineType, data string
		gb                int64
		want              error
	}{
		{"n2-standard-4", "local-ssd", 375, nil},
		{"e2-standard-4", "local-ssd", 100, model.ErrNoSSD},
		{"c3-standard-4", "local-ssd", 100, model.ErrNoSSD},
		{"n2-standard-4", "pd-ssd", 100, model.ErrData},
		{"n2-standard-4", "local-ssd", 376, model.ErrSSDSize},
	} {
		cfg := modeltest.Config()
		cfg.MachineType, cfg.Nodes = tc.machineType, map[string]machines.Node{"a": {Zone: "us-east4-a", DataDisk: tc.data}}
		c := modeltest.Cluster("a")
		c.Stores[0].SizeBytes = tc.gb * model.GiB
		p, err := New(cfg)
		if err == nil {
			err = p.checkCluster(c)
			_ = p.Close() // no connection was opened
		}
		if !errors.Is(err, tc.want) {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
