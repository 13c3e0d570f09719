// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"golang.org/x/crypto/ssh"
	"google.golang.org/api/iam/v1"
	"google.golang.org/api/option"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// The tests in this file run Terraform outside the machines' network.

// gcloudVariable names Google's own gcloud. Without it, every test uses the emulator's.
const gcloudVariable = "HOLDFAST_TEST_GCLOUD"

// diskTypeBySeries has a series that takes Persistent Disks, and one that takes only Hyperdisks and that the provider does not know.
var diskTypeBySeries = map[string]string{"n2": "pd-ssd", "n4d": "hyperdisk-balanced"}

// requireDiskType checks the type of node a's data disk and side disk.
func (c *cloud) requireDiskType(want string) {
	c.t.Helper()
	for _, role := range []string{"data-1", "side"} {
		d, err := c.disks.Get(c.t.Context(), &computepb.GetDiskRequest{Project: c.project, Zone: c.zones["a"], Disk: c.name + "-a-" + role})
		if got := path.Base(d.GetType()); err != nil || got != want {
			c.t.Errorf("disk %s has the type %s, want %s: %v", role, got, want, err)
		}
	}
}

// home returns a home directory with the SSH key in its usual place.
func (c *cloud) home() string {
	c.t.Helper()
	home := c.t.TempDir()
	must(c.t, os.Mkdir(filepath.Join(home, ".ssh"), 0o700))
	must(c.t, os.Link(c.keyFile, filepath.Join(home, ".ssh", "id_ed25519")))
	return home
}

// In TestExampleFromLaptop, only the provider has credentials, from a key file. The project demands them also for tunnels.
func TestExampleFromLaptop(t *testing.T) {
	emulatedOnly(t)
	for series, diskType := range diskTypeBySeries {
		t.Run(series, func(t *testing.T) {
			k := ofContainers.lenient().fromLaptop()
			k.config.Token = "of-the-key-file"
			c := newCloud(t, k)
			c.tf.Env = append(c.tf.Env, "GOOGLE_CREDENTIALS="+c.tf.File(t, "credentials.json", c.serviceAccountKey()))
			c.tf.Env = append(c.tf.Env, realGcloud(t, c.endpoint)...)
			c.configure("machine_type", series+"-standard-4")
			c.tf.File(t, "kept.tf", kept)
			c.tf.Apply(t)
			c.requireDiskType(diskType)
			c.tf.RequireEmptyPlan(t)
		})
	}
}

// serviceAccountKey creates a key file in the emulated project.
func (c *cloud) serviceAccountKey() string {
	c.t.Helper()
	api, err := iam.NewService(c.t.Context(), option.WithEndpoint(c.endpoint), option.WithoutAuthentication())
	must(c.t, err)
	key, err := api.Projects.ServiceAccounts.Keys.Create("projects/-/serviceAccounts/"+account, &iam.CreateServiceAccountKeyRequest{}).Context(c.t.Context()).Do()
	must(c.t, err)
	file, err := base64.StdEncoding.DecodeString(key.PrivateKeyData)
	must(c.t, err)
	return string(file)
}

// realGcloud returns the variables with which Terraform uses Google's gcloud, pointed at the emulator's relay, if it is installed.
func realGcloud(t testing.TB, endpoint string) []string {
	t.Helper()
	if os.Getenv(gcloudVariable) == "" {
		t.Logf("%s is not set, so the emulator's gcloud opens the tunnels", gcloudVariable)
		return nil
	}
	if !filepath.IsAbs(os.Getenv(gcloudVariable)) {
		t.Fatalf("%s must be an absolute path", gcloudVariable)
	}
	bin := t.TempDir()
	const wrapper = "#!/bin/sh\nexec \"$GCLOUD\" \"$@\" --iap-tunnel-url-override=\"$RELAY\"\n"
	must(t, os.WriteFile(filepath.Join(bin, "gcloud"), []byte(wrapper), 0o700))
	return []string{
		"GCLOUD=" + os.Getenv(gcloudVariable), "RELAY=ws" + strings.TrimPrefix(endpoint, "http") + "/v4",
		"CLOUDSDK_CORE_CHECK_GCE_METADATA=false", "CLOUDSDK_CORE_DISABLE_USAGE_REPORTING=true", "CLOUDSDK_COMPONENT_MANAGER_DISABLE_UPDATE_CHECK=true",
		"CLOUDSDK_CONFIG=" + filepath.Join(here.Dir, "gcloud"), // a tunnel still writes there after Terraform has exited
		"PATH=" + strings.Join([]string{bin, filepath.Dir(os.Getenv(gcloudVariable)), os.Getenv("PATH")}, string(os.PathListSeparator)),
	}
}

// impatient is the provider with a short wait for machines, and with further settings of ssh.
const impatient = `
provider "holdfast" {
  ssh = { private_key_file = var.private_key_file, boot_timeout = "20s", %s }
}
`

// TestWaysIn starts with a way that cannot work, and then follows the error's advice and goes through all other ways and
// through OS Login. Changes that cannot work fail, and the provider keeps its access. No machine is ever stopped.
func TestWaysIn(t *testing.T) {
	emulatedOnly(t)
	c := newCloud(t, ofContainers.lenient().fromLaptop())
	c.tf.File(t, "kept.tf", kept)
	c.tf.File(t, "provider_override.tf", fmt.Sprintf(impatient, ""))
	via := func(way, sshRange string) {
		c.tf.File(t, "way.auto.tfvars", fmt.Sprintf("ssh_via = %s\nssh_ranges = %s\n", way, sshRange))
	}
	starts := func() map[string]string {
		all := map[string]string{}
		for _, node := range []string{"a", "b", "c"} {
			all[node] = c.instance(node).GetLastStartTimestamp()
		}
		return all
	}

	via("null", "null")
	if out := terraform.Unwrap(c.plan()); !strings.Contains(out, `set it to "iap"`) {
		t.Errorf("the plan does not warn:\n%s", out)
	}
	c.tf.RequireApplyError(t, `"iap" (needs gcloud)`, `"external"`, `"jump"`, "The machines are kept")
	first := starts()
	step := func(name string, do func()) {
		t.Log(name)
		do()
		if now := starts(); !maps.Equal(now, first) {
			t.Fatalf("%s: the machines were started at %v, and again at %v", name, first, now)
		}
	}
	succeeds := func() {
		c.tf.Apply(t)
		c.tf.AwaitEmptyPlan(t)
	}

	step("a refused resumption", func() {
		via(`"jump"`, `["10.128.0.11/32"]`)
		c.tf.RequireApplyError(t, "the provider has no ssh.jump")
	})
	step("external addresses", func() {
		via(`"external"`, "null")
		c.tf.RequireApplyError(t, "No firewall rule would admit SSH")
		via(`"external"`, `["198.18.0.1/32"]`)
		succeeds()
	})
	step("IAP", func() {
		via(`"iap"`, "null")
		succeeds()
		if access := c.instance("a").GetNetworkInterfaces()[0].GetAccessConfigs(); len(access) > 0 {
			t.Errorf("the external address remains: %v", access)
		}
	})
	step("a way that does not work", func() {
		via(`"internal"`, `["10.0.0.0/8"]`)
		c.tf.RequireApplyError(t, "keeps its previous one")
		via(`"iap"`, "null")
		succeeds()
	})
	step("OS Login without a profile", func() {
		c.configure("os_login_user", "ops")
		c.tf.RequireApplyError(t, "keeps its previous one", "os-login ssh-keys add")
		c.tf.File(t, "os_login_user.auto.tfvars", "")
		succeeds()
	})
	step("OS Login and back", func() {
		c.server.AddLogin(emulator.Login{User: "sa_1", Key: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(c.signer.PublicKey())))})
		c.configure("os_login_user", "sa_1")
		succeeds()
		c.tf.File(t, "os_login_user.auto.tfvars", "")
		succeeds()
	})
	step("a jump host", func() {
		c.zones["web"] = "us-east4-a"
		hostKey := c.blankMachine(t, "web")
		c.done(c.instances.AddAccessConfig(t.Context(), &computepb.AddAccessConfigInstanceRequest{Project: c.project, Zone: c.zones["web"],
			Instance: c.name + "-web", NetworkInterface: "nic0", AccessConfigResource: &computepb.AccessConfig{}}))
		address := c.instance("web").GetNetworkInterfaces()[0].GetAccessConfigs()[0].GetNatIP()
		jump := fmt.Sprintf(`jump = [{ address = %q, user = "ops", host_keys = [%q] }]`, address, hostKey)
		c.tf.File(t, "provider_override.tf", fmt.Sprintf(impatient, jump))
		via(`"jump"`, `["10.128.0.11/32"]`)
		succeeds()
	})
	step("a way that works only through the previous range", func() {
		via("null", `["192.0.2.0/24"]`)
		c.tf.RequireApplyError(t, "the connection arrives from 10.128.0.11")
	})
	step("away from a way that has stopped working", func() {
		c.done(c.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: c.project, Zone: c.zones["web"], Instance: c.name + "-web"}))
		via(`"iap"`, "null")
		c.tf.Must(t, 0, "apply", "-auto-approve", "-input=false", "-target=holdfast_cluster.this") // the key cannot be refreshed yet
		c.tf.AwaitEmptyPlan(t)
	})
}

// A failed creation can still be destroyed after an apply has refused to resume it.
func TestDestroyAfterRefusedResumption(t *testing.T) {
	emulatedOnly(t)
	c := newCloud(t, ofContainers.lenient())
	c.server.SetExhausted(c.zones["c"], true)
	c.tf.RequireApplyError(t, "The machines are kept")
	c.tf.File(t, "way.auto.tfvars", "ssh_via = \"jump\"\nssh_ranges = [\"10.128.0.11/32\"]\n")
	c.tf.RequireApplyError(t, "the provider has no ssh.jump")
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := c.left(); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
