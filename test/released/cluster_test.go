// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// clusterConfig declares a local cluster and one key.
const clusterConfig = provider + `
resource "holdfast_cluster" "orders" {
  name                = "orders"
  local               = { directory = abspath("cluster") }
  nodes               = { a = {} }
  stores              = [{ disk = { size_gb = 10 }, filesystem = "ext4" }]
  raft_logstore       = { backend = "wal", wal = { segment_size_mb = 1 } }
  wal_failover        = { mode = "disabled" } # an armed side is known by its path, which changes here
  deletion_protection = false
}

resource "holdfast_kv" "greeting" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id
  key        = "greeting"
  value      = "hello"
}

output "endpoint" {
  value = holdfast_cluster.orders.endpoints["a"]
}
`

const clusterArchive = "cluster.tar.gz"

// TestCluster runs terraform apply on the configuration, state and disks of a cluster that the release created, as if
// its machine had been powered off.
func TestCluster(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("requires root: the cluster's disks are loop devices")
	}
	t.Parallel()
	if *update {
		writeCluster(t)
	}
	tf := terraform.New(t, "local")
	unpack(t, clusterArchive, tf.Path)
	defer tf.Must(t, 0, "destroy", "-refresh=false", "-auto-approve", "-input=false")
	tf.Apply(t)
	tf.RequireEmptyPlan(t)
	if got := greeting(t, tf); got != "hello" {
		t.Errorf("the key is %q", got)
	}
}

func greeting(t *testing.T, tf *terraform.Dir) string {
	t.Helper()
	var endpoint string
	if err := json.Unmarshal([]byte(tf.Must(t, 0, "output", "-json", "endpoint")), &endpoint); err != nil {
		t.Fatal(err)
	}
	client, err := api.New(api.Config{Addresses: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value, err := client.GetValue(t.Context(), "greeting", api.Read{})
	if err != nil {
		t.Fatal(err)
	}
	return string(value)
}

// writeCluster creates the cluster, stops its processes, unmounts its disks and archives its files.
func writeCluster(t *testing.T) {
	t.Helper()
	tf := terraform.New(t, "local")
	tf.File(t, "main.tf", clusterConfig)
	defer tf.Must(t, 0, "destroy", "-refresh=false", "-auto-approve", "-input=false")
	tf.Apply(t)
	dir := filepath.Join(tf.Path, "cluster")
	node := filepath.Join(dir, "nodes", "a")
	terminateRecorded(t, node, "agent")
	terminateRecorded(t, node, "engine")
	for _, disk := range []string{"data1", "side"} {
		image := filepath.Join(dir, "disks", "a-"+disk+".img")
		disk = filepath.Join(node, disk)
		if out, err := exec.CommandContext(t.Context(), "fstrim", disk).CombinedOutput(); err != nil { // discard deleted data
			t.Fatalf("%v: %s", err, out)
		}
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), "tune2fs", "-M", "/", image).CombinedOutput(); err != nil { // reset the recorded mount point
			t.Fatalf("%v: %s", err, out)
		}
	}
	kept := []string{
		"main.tf", "terraform.tfstate", "cluster/cluster.json", "cluster/disks/a-data1.img", "cluster/disks/a-side.img",
		"cluster/nodes/a/spec.json", "cluster/nodes/a/stores.json", "cluster/nodes/a/engine.json", "cluster/nodes/a/rates.json",
		"cluster/nodes/a/agent-process.json", "cluster/nodes/a/engine-process.json", "cluster/nodes/a/acl-token",
	}
	pack(t, clusterArchive, map[string]string{".": tf.Path}, func(name string) bool { return slices.Contains(kept, name) })
	tf.Apply(t) // destroying the key requires a running engine
}
