// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/traffic"
)

// TestAccLostDisk deletes a node's data disk under write load. The next apply creates a blank disk and finishes once
// the new server is a full member, after which the cluster tolerates another failure. A server must be unresponsive for
// some time before it is replaced, so the test takes more than a minute.
func TestAccLostDisk(t *testing.T) {
	variation(t)
	if os.Geteuid() != 0 {
		t.Skip("requires root for loop devices")
	}
	t.Parallel()
	s := newSite(t, false)
	cfg := s.config("")
	var load *traffic.Traffic
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		Steps: []resource.TestStep{{
			Config: cfg,
		}, {
			PreConfig: func() {
				s.write(8)
				var nodes []traffic.Node
				machines, err := s.Observe(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, name := range []string{"b", "c"} {
					c, err := api.New(api.Config{Addresses: []string{machines[name].Address + ":8500"}})
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(c.Close)
					nodes = append(nodes, traffic.Node{Name: name, API: c})
				}
				load = traffic.Drive(t, nodes, "load/")
				st := s.status("a")
				s.kill(st.Agent.PID)
				s.kill(st.Engine.PID)
				disk := filepath.Join(s.dir, "nodes", "a", "data1")
				s.eventually(10*time.Second, func() error { return unix.Unmount(disk, 0) }) // another process may briefly hold the mount
				if err := os.Remove(filepath.Join(s.dir, "disks", "a-data1.img")); err != nil {
					t.Fatal(err)
				}
			},
			Config: cfg,
			Check:  s.readsEverywhere("acked/7", "value 7"),
		}, {
			PreConfig: func() {
				load.AwaitProgress(t, "with the new disk")
				load.Stop()
				load.NothingLost(t)
				st := s.status("b")
				s.kill(st.Agent.PID)
				s.kill(st.Engine.PID)
				s.read("a", 8) // a and c alone are a majority
			},
			Config: cfg,
		}},
	})
}
