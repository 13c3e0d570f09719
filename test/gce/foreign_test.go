// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// onForeignMachines replaces the example. terraform_data stands in for a cloud's instance: like one, it is complete before
// the machine has booted. The arguments are the directory for known_hosts, the key file and the URL of a foreign.
const onForeignMachines = `
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
provider "holdfast" {
  ssh = { known_hosts_file = "%s/known_hosts", record_host_keys = true, private_key_file = %q }
}
variable "machines" { type = map(object({ image = number, address = string })) }
resource "terraform_data" "vm" {
  for_each         = var.machines
  triggers_replace = each.value
  input            = each.value.address
  provisioner "local-exec" { command = "curl -sS --fail-with-body --noproxy '*' '%s/?node=${each.key}&address=${self.input}'" }
}
resource "holdfast_cluster" "this" {
  name         = "orders"
  ssh          = { user = "ops" }
  nodes        = { for name, vm in terraform_data.vm : name => { address = vm.output, instance_id = vm.id } }
  stores       = [{ disk = { match = { link = "/dev/disk/by-id/google-data" } } }]
  side_disk    = { match = { by_id = "google-side" } }
  ports        = { https = 9501 }
  wal_failover = { mode = "side-disk" }
}
output "ca" { value = holdfast_cluster.this.ca_certificate }
output "id" { value = holdfast_cluster.this.id }
`

// foreign is another provider's cloud. It replaces machines and keeps their disks.
type foreign struct {
	*cloud

	machines map[string]foreignMachine
	late     atomic.Bool // a new machine starts without its data disk
}

type foreignMachine struct {
	Image   int    `json:"image"`
	Address string `json:"address"`
}

func newForeign(t *testing.T) *foreign {
	t.Helper()
	tier.Need(t, tier.Long)
	if os.Getenv(projectVariable) != "" {
		t.Skip("it needs the emulator's addresses")
	}
	f := &foreign{cloud: newCloud(t, ofContainers), machines: map[string]foreignMachine{}}
	f.zones = map[string]string{"a": "us-east4-a", "b": "us-east4-a", "c": "us-east4-a"}
	f.removeExample(t)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := f.create(r.Context(), r.FormValue("node"), r.FormValue("address")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	t.Cleanup(web.Close)
	f.tf.File(t, "main.tf", fmt.Sprintf(onForeignMachines, f.tf.Path, f.keyFile, web.URL))
	for node := range f.zones {
		f.newDisk(t, node, "data", 10)
		f.newDisk(t, node, "side", 25)
	}
	return f
}

func (f *foreign) removeExample(t *testing.T) {
	t.Helper()
	f.tf.Record = nil
	example, err := filepath.Glob(filepath.Join(f.tf.Path, "*.tf*"))
	must(t, err)
	for _, file := range example {
		if filepath.Ext(file) != ".tfrc" {
			must(t, os.Remove(file))
		}
	}
}

func (f *foreign) newDisk(t testing.TB, node, device string, gb int64) {
	t.Helper()
	f.done(f.disks.Insert(t.Context(), &computepb.InsertDiskRequest{Project: f.project, Zone: f.zones[node],
		DiskResource: &computepb.Disk{Name: new(f.name + "-" + node + "-" + device), SizeGb: &gb}}))
}

func (f *foreign) disk(node, device string) *computepb.AttachedDisk {
	return &computepb.AttachedDisk{DeviceName: &device, Source: new(fmt.Sprintf("projects/%s/zones/%s/disks/%s-%s-%s", f.project, f.zones[node], f.name, node, device))}
}

// remove deletes the machine of a node.
func (f *foreign) remove(ctx context.Context, node string) error {
	op, err := f.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: f.project, Zone: f.zones[node], Instance: f.name + "-" + node})
	if err != nil {
		return nil //nolint:nilerr // it may not exist
	}
	return finished(ctx, op, nil)
}

// create replaces the machine of a node.
func (f *foreign) create(ctx context.Context, node, address string) error {
	name, zone := f.name+"-"+node, f.zones[node]
	if err := f.remove(ctx, node); err != nil {
		return err
	}
	disks := []*computepb.AttachedDisk{
		{Boot: new(true), AutoDelete: new(true), InitializeParams: &computepb.AttachedDiskInitializeParams{SourceImage: new("projects/debian-cloud/global/images/family/debian-12")}},
		f.disk(node, "side"),
	}
	if !f.late.Load() {
		disks = append(disks, f.disk(node, "data"))
	}
	key := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(f.signer.PublicKey())))
	op, err := f.instances.Insert(ctx, &computepb.InsertInstanceRequest{Project: f.project, Zone: zone, InstanceResource: &computepb.Instance{
		Name: &name, MachineType: new("zones/" + zone + "/machineTypes/n2-standard-4"), Disks: disks,
		NetworkInterfaces: []*computepb.NetworkInterface{{Network: new("global/networks/default"), NetworkIP: &address}},
		Metadata:          &computepb.Metadata{Items: []*computepb.Items{{Key: new("ssh-keys"), Value: new("ops:" + key + "\ndeploy:" + key)}}},
	}})
	return finished(ctx, op, err)
}

// replace configures a new image for the nodes, and new addresses if move is set.
func (f *foreign) replace(t *testing.T, move bool, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		m := f.machines[node]
		if m.Image++; move {
			m.Address = fmt.Sprintf("10.128.0.%d", 10*m.Image+int(node[0]-'a'))
		}
		f.machines[node] = m
	}
	f.tf.JSON(t, "machines.auto.tfvars.json", map[string]any{"machines": f.machines})
}

// applyWithLateDisks attaches the data disks only once the apply waits for them. It returns the output.
func (f *foreign) applyWithLateDisks(t *testing.T) string {
	t.Helper()
	f.late.Store(true)
	defer f.late.Store(false)
	apply := f.tf.Start(t, "apply", "-auto-approve", "-input=false")
	wait.Within(t, 5*time.Minute, "the apply waits for disks", func() bool {
		select {
		case <-apply.Ended:
			_, out := apply.Wait(t)
			t.Fatalf("the apply did not wait for disks:\n%s\nprogress:\n%s", terraform.Tail(out, 60), terraform.Tail(f.tf.Progress(), 60))
		default:
		}
		return strings.Contains(f.tf.Progress(), "wait up to")
	})
	for node, zone := range f.zones {
		f.done(f.instances.AttachDisk(t.Context(), &computepb.AttachDiskInstanceRequest{Project: f.project, Zone: zone, Instance: f.name + "-" + node, AttachedDiskResource: f.disk(node, "data")}))
	}
	code, out := apply.Wait(t)
	if code != 0 {
		t.Fatalf("exit code %d:\n%s\nprogress:\n%s", code, terraform.Tail(out, 60), terraform.Tail(f.tf.Progress(), 60))
	}
	return out
}

func (f *foreign) all() []string { return slices.Sorted(maps.Keys(f.zones)) }

// TestForeignMachines replaces the leader's machine under writes, at its address and with a new host key, and then all
// machines at once, at new addresses and with disks that are attached late. Each takes one apply.
func TestForeignMachines(t *testing.T) {
	f := newForeign(t)
	f.tf.File(t, "kept.tf", kept)
	f.replace(t, true, f.all()...)
	f.applyWithLateDisks(t)
	outputs := f.tf.Must(t, 0, "output")

	nodes := f.nodes()
	replaced := leader(t, nodes)
	writes := drive(t, slices.DeleteFunc(nodes, func(n *node) bool { return n == replaced }))
	writes.AwaitProgress(t, "before the replacement")
	f.replace(t, false, replaced.name)
	f.tf.Apply(t)
	writes.AwaitProgress(t, "after the replacement")
	writes.Stop()
	writes.NoneFailed(t)
	writes.NothingLost(t)
	f.tf.RequireEmptyPlan(t)

	const export = "holdfast kv export"
	before := f.output(t, "a", export)
	f.replace(t, true, f.all()...)
	if out := terraform.Unwrap(f.applyWithLateDisks(t)); !strings.Contains(out, "cannot serialize") {
		t.Errorf("the plan does not warn:\n%s", out)
	}
	f.tf.RequireEmptyPlan(t)
	for _, node := range f.all() {
		if after := f.output(t, node, export); after != before || !strings.Contains(after, "writes/") {
			t.Errorf("node %s has %d bytes of keys, and had %d", node, len(after), len(before))
		}
		if record := f.output(t, node, "sudo cat /var/lib/holdfast/node.json"); !strings.Contains(record, `"protected": true`) {
			t.Errorf("node %s does not record the deletion protection:\n%s", node, record)
		}
	}
	if now := f.tf.Must(t, 0, "output"); now != outputs {
		t.Errorf("the ID or the CA has changed:\n%s\nwas:\n%s", now, outputs)
	}
}

// TestForeignDisks finds a cluster of which only the disks are left, by an import and by a creation, and then loses a disk.
func TestForeignDisks(t *testing.T) {
	f := newForeign(t)
	f.replace(t, true, f.all()...)
	f.tf.Apply(t)
	f.output(t, "a", "holdfast kv put unmanaged saved")
	t.Run("import", func(t *testing.T) { f.testLostState(t, true) })
	t.Run("creation", func(t *testing.T) { f.testLostState(t, false) })
	t.Run("blank disk", f.testBlankDisk)
}

func (f *foreign) testLostState(t *testing.T, imports bool) {
	outputs := f.tf.Must(t, 0, "output")
	f.tf.Must(t, 0, "state", "rm", "holdfast_cluster.this")
	f.replace(t, true, f.all()...)
	if imports {
		f.tf.Must(t, 0, "apply", "-auto-approve", "-input=false", "-target=terraform_data.vm")
		var machines []string
		for node, m := range f.machines {
			machines = append(machines, fmt.Sprintf("%s=ops@%s+imported-%s", node, m.Address, node))
		}
		f.tf.Must(t, 0, "import", "-input=false", "holdfast_cluster.this", "ssh:"+strings.Join(machines, ","))
	}
	f.tf.Apply(t)
	f.tf.RequireEmptyPlan(t)
	if got, now := f.output(t, "b", "holdfast kv get unmanaged"), f.tf.Must(t, 0, "output"); got != "saved\n" || now != outputs {
		t.Errorf("the key is %q, and the outputs are:\n%s\nwere:\n%s", got, now, outputs)
	}
}

// testBlankDisk checks that a new machine with a blank data disk is refused until replace_store declares the store lost.
func (f *foreign) testBlankDisk(t *testing.T) {
	f.tf.File(t, "provider_override.tf", fmt.Sprintf(`provider "holdfast" {
  ssh = { known_hosts_file = "%s/known_hosts", record_host_keys = true, private_key_file = %q, boot_timeout = "30s" }
}`, f.tf.Path, f.keyFile))
	f.done(f.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: f.project, Zone: f.zones["c"], Instance: f.name + "-c"}))
	f.done(f.disks.Delete(t.Context(), &computepb.DeleteDiskRequest{Project: f.project, Zone: f.zones["c"], Disk: f.name + "-c-data"}))
	f.newDisk(t, "c", "data", 10)
	f.replace(t, false, "c")
	f.tf.RequireApplyError(t, "nodes.c.replace_store")
	if out := f.output(t, "c", "ls /var/lib; sudo blkid -c /dev/null -o value -s TYPE /dev/disk/by-id/google-data; true"); strings.Contains(out, "holdfast") || strings.Contains(out, "ext4") {
		t.Errorf("the refused machine was changed:\n%s", out)
	}
	f.tf.File(t, "lost_override.tf", `resource "holdfast_cluster" "this" {
  nodes = { for name, vm in terraform_data.vm : name => { address = vm.output, instance_id = vm.id, replace_store = name == "c" ? "lost" : null } }
}`)
	f.tf.Apply(t)
	f.tf.RequireEmptyPlan(t)
	if got := f.output(t, "c", "holdfast kv get -stale unmanaged"); got != "saved\n" {
		t.Errorf("the key on the new store is %q", got)
	}
}
