// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"os"
	"strings"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// TestPlanRefuses checks that a configuration that cannot be created fails the plan with the cause and advice, and that
// the plan changes nothing.
func TestPlanRefuses(t *testing.T) {
	if os.Getenv(projectVariable) != "" {
		t.Skip("requires an emulated project")
	}
	t.Parallel() // it runs no machines, so it can use the time in which TestImage waits for them
	const token = "of-somebody-else"
	for _, tc := range []struct {
		name    string
		project emulator.Config
		before  func(*cloud)
		vars    map[string]string
		words   []string
	}{
		{name: "no credentials", project: emulator.Config{Token: token}, words: []string{"the credentials are missing or not accepted", "gcloud auth application-default login"}},
		{name: "wrong credentials", before: func(c *cloud) { c.tf.Env = append(c.tf.Env, "GOOGLE_CREDENTIALS="+token) }, words: []string{"GOOGLE_CREDENTIALS", "a service account key"}},
		{name: "no such file", before: func(c *cloud) { c.tf.Env = append(c.tf.Env, "GOOGLE_CREDENTIALS=/nowhere.json") }, words: []string{"GOOGLE_CREDENTIALS", "no such file", "or the path of its file"}},
		{name: "API disabled", before: func(c *cloud) { c.server.Inject(emulator.Fault{HTTP: emulator.AccessNotConfigured(c.project)}) },
			words: []string{"the API is not enabled in the project", "gcloud services enable compute.googleapis.com"}},
		{name: "project", vars: map[string]string{"project": "nobodys-own"}, words: []string{"nobodys-own", "does not exist"}},
		{name: "zone", vars: map[string]string{"zones": `{ a = "us-east9-a" }`}, words: []string{"zone us-east9-a of node a", "gcloud compute zones list"}},
		{name: "machine type", vars: map[string]string{"machine_type": "n2-standard-5"}, words: []string{"n2-standard-5", "us-east4-a", "Use another one, or another zone"}},
		{name: "IOPS on a type without provisioning", vars: map[string]string{"data": `{ type = "pd-ssd", size_gb = 100, iops = 3000 }`}, words: []string{"iops 3000", "pd-ssd", "use a Hyperdisk type"}},
		{name: "IOPS", vars: map[string]string{"machine_type": "n4-standard-4", "data": `{ type = "hyperdisk-balanced", size_gb = 10, iops = 90000 }`}, words: []string{"90000", "hyperdisk-balanced of 10 GB supports 3000 to 5000 IOPS"}},
		{name: "local SSD", vars: map[string]string{"data": `{ type = "local-ssd", size_gb = 375 }`}, words: []string{"a local SSD is blank after its machine was stopped"}},
		{name: "local SSDs for two of three voters", before: func(c *cloud) {
			c.tf.File(t, "local_override.tf", strings.Replace(onLocalSSD, `node == "b"`, `node != "a"`, 1))
		}, words: []string{"b, c: 2 of 3 voters would store data on local SSDs", "at most 1 of 3 voters"}},
		{name: "local SSD on an unsupported machine type", vars: map[string]string{"machine_type": "e2-standard-4"}, before: func(c *cloud) { c.tf.File(t, "local_override.tf", onLocalSSD) },
			words: []string{"node b: machine type", "e2-standard-4", "it supports no local SSDs"}},
		{name: "network of another project", project: emulator.Config{Host: "host-project"}, vars: map[string]string{"network": "projects/host-project/global/networks/shared"}, words: []string{"host-project", "Set the subnetwork of every node"}},
		{name: "proxy command", before: func(c *cloud) { c.proxy("holdfast-no-such-proxy", "{host}") }, words: []string{"Invalid proxy command", "executable file not found"}},
		{name: "image", vars: map[string]string{"image": "projects/debian-cloud/global/images/family/debian-99"}, words: []string{"debian-99", "does not exist"}},
		{name: "image without UEFI", project: emulator.Config{Images: []emulator.PublicImage{{Project: "old", Name: "bios", SizeGB: 10, Architecture: "X86_64"}}},
			vars: map[string]string{"image": "projects/old/global/images/bios"}, words: []string{"projects/old/global/images/bios", "UEFI", "Use another image"}},
		{name: "quota", project: emulator.Config{Quota: map[string]float64{"N2_CPUS": 3}}, words: []string{"N2_CPUS", "https://console.cloud.google.com/iam-admin/quotas"}},
		{name: "policies", vars: map[string]string{"external_addresses": "true"}, before: func(c *cloud) {
			c.tf.File(t, "os_login_user.auto.tfvars", "")
			c.tf.File(t, "kms_key.auto.tfvars", "")
		}, words: []string{emulator.RequireOSLogin, "os_login = true", emulator.NoExternalIP, "set ssh_via to iap", emulator.RequireKeys, "Set kms_key"}},
		{name: "key of another region", vars: map[string]string{"kms_key": "projects/p/locations/us-east4/keyRings/r/cryptoKeys/k"}, words: []string{"kms_key", "multi-regional or global"}},
		{name: "side disk", before: func(c *cloud) {
			c.tf.File(t, "small_override.tf", "resource \"holdfast_cluster\" \"this\" {\n  side_disk = { type = \"pd-standard\", size_gb = 25 }\n}\n")
		}, words: []string{"side", "pd-standard", "a tenth"}},
		{name: "name", before: func(c *cloud) {
			c.done(c.disks.Insert(t.Context(), &computepb.InsertDiskRequest{Project: c.project, Zone: c.zones["a"],
				DiskResource: &computepb.Disk{Name: new(c.name + "-a-data-1"), SizeGb: new(int64(10))}}))
		}, words: []string{"-a-data-1", "the name is taken", "It was not modified"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCloud(t, records(tc.project))
			for name, value := range tc.vars {
				c.configure(name, value)
			}
			if tc.before != nil {
				tc.before(c)
			}
			before := c.mutations()
			code, out := c.tf.Run(t, "plan", "-input=false")
			plain := terraform.Unwrap(out)
			if code != 1 {
				t.Errorf("exit code %d", code)
			}
			for _, w := range tc.words {
				if !strings.Contains(plain, w) {
					t.Errorf("the output does not contain %q", w)
				}
			}
			if t.Failed() || testing.Verbose() {
				t.Log(terraform.Tail(out, 40))
			}
			if strings.Contains(out, token) {
				t.Error("the output contains the credentials")
			}
			if after := c.mutations(); after != before {
				t.Errorf("%d calls that change something", after-before)
			}
		})
	}
}

// mutations returns the number of calls that started an operation.
func (c *cloud) mutations() (n int) {
	for _, call := range c.server.Calls() {
		if call.Operation != "" {
			n++
		}
	}
	return n
}
