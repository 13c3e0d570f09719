// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"encoding/json"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/option"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// TestModule applies the Holdfast resources of examples/modules/gce and its example, which is the guide's first, from a laptop
// in the strict project. A client then writes a key with nothing but the outputs, its private key and its token, and the
// module's variables convert a log. `make test-long SUITE=terraform-modules` covers the resources of Google's provider.
func TestModule(t *testing.T) {
	emulatedOnly(t)
	for series, diskType := range diskTypeBySeries {
		t.Run(series, func(t *testing.T) { testModule(t, series, diskType) })
	}
}

func testModule(t *testing.T, series, diskType string) {
	t.Helper()
	zones := []string{"us-east4-a", "us-east4-b", "us-east4-c"}
	k := ofContainers.fromLaptop()
	k.config.Zones = zones
	c := newCloud(t, k)
	c.name, c.zones = "orders", map[string]string{"a": zones[0], "b": zones[1], "c": zones[2]}
	groups := c.createModuleGroups("default")
	backups := newBucket(t)
	c.useModule(t, backups)
	c.configure("machine_type", series+"-standard-4")

	c.tf.Apply(t)
	c.requireDiskType(diskType)
	for _, zone := range zones {
		group, err := groups.Get(t.Context(), &computepb.GetInstanceGroupRequest{Project: c.project, Zone: zone, InstanceGroup: "holdfast-orders"})
		if err != nil || group.GetSize() != 1 {
			t.Errorf("the group in %s has %d servers, want 1: %v", zone, group.GetSize(), err)
		}
	}
	put := c.moduleClient(t)
	for _, r := range []struct{ token, path, want string }{
		{appToken, "kv/app/greeting", "200"}, {appToken, "kv/other", "403"}, {"", "kv/app/greeting", "403"}, {"", "acl/bootstrap", "403"},
	} {
		if got := put(r.token, r.path); got != r.want {
			t.Errorf("PUT %s with the token %q: status %s, want %s", r.path, r.token, got, r.want)
		}
	}
	wait.Within(t, time.Minute, "the bucket has a backup", backups.hasBackup)

	c.configure("raft_logstore", `{ wal = { segment_size_mb = 64 } }`)
	c.configure("nodes", `{ c = { raft_logstore = { backend = "boltdb" } } }`)
	if out := c.tf.Must(t, 0, "apply", "-auto-approve", "-input=false"); !strings.Contains(out, `"wal" -> "boltdb"`) {
		t.Errorf("the apply converted no log:\n%s", terraform.Tail(out, 60))
	}
	c.tf.RequireEmptyPlan(t)

	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := c.left(); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// createModuleGroups creates the module's instance groups, as Google's provider would.
func (c *cloud) createModuleGroups(network string) *compute.InstanceGroupsClient {
	c.t.Helper()
	groups, err := compute.NewInstanceGroupsRESTClient(c.t.Context(), option.WithEndpoint(c.endpoint+emulator.AdminPath), option.WithoutAuthentication())
	must(c.t, err)
	for _, zone := range c.zones {
		group := &computepb.InstanceGroup{Name: new("holdfast-orders"), Network: new("projects/" + c.project + "/global/networks/" + network)}
		c.done(groups.Insert(c.t.Context(), &computepb.InsertInstanceGroupRequest{Project: c.project, Zone: zone, InstanceGroupResource: group}))
	}
	return groups
}

var (
	googleBlock     = regexp.MustCompile(`(?ms)^(resource|data) "google_.*?^}$`)
	googleReference = regexp.MustCompile(`\b(?:data\.)?(google_\w+)\.(\w+)`)
	bucketURL       = regexp.MustCompile(`"gs://[^"]*"`)
)

// copyModule returns a copy of the module's example. The local values of testdata/module/module replace Google's resources,
// so their provider is not needed, and backups go to b.
func (c *cloud) copyModule(t *testing.T, b *bucket) *terraform.Dir {
	t.Helper()
	tf := terraform.New(t, "modules/gce")
	tf.Env = append(tf.Env, emulatorEnv(t, c.endpoint)...)
	must(t, os.Remove(filepath.Join(tf.Path, "versions.tf")))
	files, err := filepath.Glob(filepath.Join(tf.Path, "*.tf"))
	must(t, err)
	for _, name := range files {
		text, err := os.ReadFile(name)
		must(t, err)
		text = googleReference.ReplaceAll(googleBlock.ReplaceAll(text, nil), []byte("local.${1}_${2}"))
		tf.File(t, filepath.Base(name), bucketURL.ReplaceAllLiteralString(string(text), strconv.Quote(b.destination)))
	}
	must(t, os.CopyFS(tf.Path, os.DirFS("testdata/module/module")))
	tf.Path = filepath.Join(tf.Path, "examples", "application")
	return tf
}

// useModule replaces c.tf with the module's example, adapted to the strict project.
func (c *cloud) useModule(t *testing.T, b *bucket) {
	t.Helper()
	tf := c.copyModule(t, b)
	tf.Env = append(tf.Env, "HOME="+c.home())
	must(t, os.CopyFS(tf.Path, os.DirFS("testdata/module/example")))

	request, err := exec.CommandContext(t.Context(), "openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=app",
		"-keyout", filepath.Join(tf.Path, "app.key")).Output()
	must(t, err)
	tf.File(t, "app.csr", string(request))
	tf.JSON(t, "test.auto.tfvars.json", map[string]any{
		"kms_key": emulator.Key, "bucket_certificate": b.certificate, "app_token": appToken,
	})
	tf.Must(t, 0, "get")
	c.tf = tf
}

// moduleClient returns a function that sends a PUT request to the output endpoint, as the guide does, and returns the
// status. There is no balancer, so the connection goes to a server.
func (c *cloud) moduleClient(t *testing.T) func(token, path string) string {
	t.Helper()
	output := func(name string, into any) {
		must(t, json.Unmarshal([]byte(c.tf.Must(t, 0, "output", "-json", name)), into))
	}
	var endpoint, ca, certificate string
	var endpoints map[string]string
	output("endpoint", &endpoint)
	output("endpoints", &endpoints)
	output("ca_certificate", &ca)
	output("app_certificate", &certificate)
	server, err := url.Parse(endpoints["a"])
	must(t, err)
	c.tf.File(t, "ca.crt", ca)
	c.tf.File(t, "app.crt", certificate)
	return func(token, path string) string {
		curl := exec.CommandContext(t.Context(), "curl", "-sS", "--noproxy", "*", "--interface", world.Insider, "--connect-to", "::"+server.Host, "--cacert", "ca.crt", "--cert", "app.crt", "--key", "app.key",
			"-o", os.DevNull, "-w", "%{http_code}", "-H", "X-Consul-Token: "+token, "-X", "PUT", endpoint+"/v1/"+path)
		curl.Dir = c.tf.Path
		out, err := curl.CombinedOutput()
		if err != nil {
			t.Fatalf("curl: %v: %s", err, out)
		}
		return string(out)
	}
}
