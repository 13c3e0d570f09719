// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// clusterConfig declares a local cluster and one key. It relies on the release's defaults for failover and for the retention
// of backups. The recordings before 0.5.0 disable failover explicitly, and have no backups.
const clusterConfig = provider + `
resource "holdfast_cluster" "orders" {
  name                = "orders"
  local               = { directory = abspath("cluster") }
  nodes               = { a = {} }
  stores              = [{ disk = { size_gb = 10 }, filesystem = "ext4" }]
  raft_logstore       = { backend = "wal", wal = { segment_size_mb = 1 } }
  backup              = { destination = "file://${abspath("backups")}" }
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

// TestCluster runs terraform apply on the configuration, state and disks of a cluster that each release created, as if
// its machine had been powered off. Once the cluster runs this version, the release's own state gives an empty plan,
// unless a default has changed.
func TestCluster(t *testing.T) { forEachRelease(t, checkCluster) }

func checkCluster(t *testing.T, r release) {
	if os.Getuid() != 0 {
		t.Skip("requires root: the cluster's disks are loop devices")
	}
	if r.recording() {
		writeCluster(t, r)
	}
	tf := terraform.New(t, "local")
	unpack(t, r.path(t, clusterArchive), tf.Path)
	defer tf.Must(t, 0, "destroy", "-refresh=false", "-auto-approve", "-input=false")
	state, err := os.ReadFile(filepath.Join(tf.Path, "terraform.tfstate"))
	if err != nil {
		t.Fatal(err)
	}
	defaults := newDefaults[r.version]
	requireOnlyUpgrade(t, tf, defaults)
	tf.Apply(t)
	tf.RequireEmptyPlan(t)
	if len(defaults) == 0 {
		tf.File(t, "terraform.tfstate", string(state))
		tf.RequireEmptyPlan(t)
	}
	if got := greeting(t, tf); got != "hello" {
		t.Errorf("the key is %q", got)
	}
}

// newDefaults has the attributes that a release's configuration omits, and whose defaults have changed since.
var newDefaults = map[string][]string{
	"0.5.0": {`backup.retain_age = "168h"`, `wal_failover.mode = "side-disk"`},
}

// upgradeStep matches the steps that start and upgrade the stopped cluster.
var upgradeStep = regexp.MustCompile(`^(node a: (reconnect to its agent|program: )|allow new formats)`)

// requireOnlyUpgrade checks that a plan changes no other resource and no configurable attribute, except that it sets the given
// defaults, and that it has no other steps.
func requireOnlyUpgrade(t *testing.T, tf *terraform.Dir, defaults []string) {
	t.Helper()
	tf.Must(t, 0, "plan", "-input=false", "-out=saved")
	var saved struct {
		Resources []struct {
			Address string
			Change  struct{ Before, After map[string]any }
		} `json:"resource_changes"`
	}
	err := json.Unmarshal([]byte(tf.Must(t, 0, "show", "-json", "saved")), &saved)
	if err != nil || len(saved.Resources) != 2 {
		t.Fatalf("the plan has %d resources (%v)", len(saved.Resources), err)
	}
	for _, r := range saved.Resources {
		steps, _ := r.Change.After["planned_operations"].([]any)
		for _, step := range steps {
			setsDefault := func(line string) bool { return strings.HasPrefix(fmt.Sprint(step), "node a: spec: "+nameOf(line)+":") }
			if !upgradeStep.MatchString(fmt.Sprint(step)) && !slices.ContainsFunc(defaults, setsDefault) {
				t.Errorf("the plan has the step %q", step)
			}
		}
		for _, observed := range []string{"effective", "ready_nodes", "planned_operations"} {
			delete(r.Change.Before, observed)
			delete(r.Change.After, observed)
		}
		before, after := leaves("", r.Change.Before), leaves("", r.Change.After)
		if r.Address == "holdfast_cluster.orders" {
			before = withValues(before, defaults)
		}
		if diff := cmp.Diff(before, after, cmpopts.SortSlices(strings.Compare)); diff != "" {
			t.Errorf("the plan changes %s:\n%s", r.Address, diff)
		}
	}
}

// withValues returns lines of the form "name = value", in which those of changed replace any of the same name.
func withValues(lines, changed []string) []string {
	for _, line := range changed {
		lines = slices.DeleteFunc(lines, func(old string) bool { return nameOf(old) == nameOf(line) })
	}
	return append(lines, changed...)
}

func nameOf(line string) string {
	name, _, _ := strings.Cut(line, " = ")
	return name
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
func writeCluster(t *testing.T, r release) {
	t.Helper()
	tf := terraform.New(t, "local")
	tf.File(t, "main.tf", clusterConfig)
	if err := os.Mkdir(filepath.Join(tf.Path, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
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
	pack(t, r.path(t, clusterArchive), map[string]string{".": tf.Path}, func(name string) bool { return slices.Contains(kept, name) })
	tf.Apply(t) // destroying the key requires a running engine
}
