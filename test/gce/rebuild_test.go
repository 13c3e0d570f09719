// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package gce

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// imageOnly is a configuration with an image and no cluster. Its arguments are the private key, the project, the name and further
// attributes.
const imageOnly = `
terraform {
  required_providers {
    holdfast = { source = "holdfastdb/holdfast" }
  }
}

provider "holdfast" {
  ssh = { private_key_file = %q }
}

resource "holdfast_image" "base" {
  project = %q
  name    = "%s-base"
  zone    = "us-east4-a"
  network = "default"
  ssh_via = "internal"
%s

  lifecycle {
    create_before_destroy = true
  }
}

output "image" {
  value = holdfast_image.base.image
}
`

// imageState returns a second state in the test's project, and a function that configures its image.
func (c *cloud) imageState(t *testing.T) (tf *terraform.Dir, configure func(attributes string)) {
	tf = terraform.New(t, "gce") // configure replaces its main.tf
	tf.Env = append(tf.Env, emulatorEnv(t, c.endpoint)...)
	return tf, func(attributes string) {
		tf.File(t, "main.tf", fmt.Sprintf(imageOnly, c.keyFile, c.project, c.name, attributes))
	}
}

// TestImageOfAnotherState rebuilds an image twice in one state, while a cluster in another state runs on the first build. The second
// rebuild happens while the cluster's only machine is lost. The cluster then recreates that machine.
func TestImageOfAnotherState(t *testing.T) {
	emulatedOnly(t)
	c := newCloud(t, ofContainers.lenient())
	images, configure := c.imageState(t)
	build := func(month string, args ...string) (path, out string) {
		configure(fmt.Sprintf(`provision = [{ name = "month", file = { path = "/etc/baked", content = %q } }]`, month))
		out = images.Must(t, 0, append([]string{"apply", "-auto-approve", "-input=false"}, args...)...)
		images.RequireEmptyPlan(t)
		return strings.TrimSpace(images.Must(t, 0, "output", "-raw", "image")), terraform.Unwrap(out)
	}
	requireImages := func(paths ...string) {
		t.Helper()
		var want []string
		for _, path := range paths {
			want = append(want, "image "+filepath.Base(path))
		}
		if got := c.baked(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}

	first, _ := build("January")
	c.zones = map[string]string{"a": c.zones["a"]}
	c.configure("zones", fmt.Sprintf(`{ a = %q }`, c.zones["a"]))
	c.configure("image", first)
	c.tf.File(t, "kept.tf", kept)
	c.tf.Apply(t)

	second, out := build("February")
	if !strings.Contains(out, "may be needed by machine "+c.name+"-a") {
		t.Errorf("the apply does not say why the image is kept:\n%s", out)
	}
	old, err := c.images.Get(t.Context(), &computepb.GetImageRequest{Project: c.project, Image: filepath.Base(first)})
	if err != nil || old.GetDeprecated().GetState() != "DEPRECATED" {
		t.Errorf("the first image: %v, %v", old.GetDeprecated(), err)
	}
	c.tf.RequireEmptyPlan(t)

	c.done(c.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: c.project, Zone: c.zones["a"], Instance: c.name + "-a"}))
	third, out := build("February", "-replace", "holdfast_image.base")
	shown, _, _ := strings.Cut(out, "Creating...")
	if third != second+"-2" || strings.Contains(shown, "An image with this content exists") {
		t.Errorf("-replace of %s built %s:\n%s", second, third, out)
	}
	requireImages(first, second, third)

	c.tf.Apply(t)
	c.tf.AwaitEmptyPlan(t)
	if got := c.output(t, "a", "cat /etc/baked"); got != "January" {
		t.Errorf("/etc/baked has %q", got)
	}
	c.output(t, "a", "holdfast kv get kept")
	requireImages(first, third)

	images.Must(t, 0, "state", "rm", "holdfast_image.base")
	if out := images.Must(t, 0, "plan", "-input=false"); !strings.Contains(out, "terraform import ADDRESS "+c.project+"/"+filepath.Base(third)) {
		t.Errorf("the plan after the loss of the state:\n%s", out)
	}
	images.Must(t, 0, "import", "-input=false", "holdfast_image.base", c.project+"/"+filepath.Base(third))
	images.Apply(t)
	requireImages(first, third)
	images.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	requireImages(first)
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	requireImages(first) // production's configuration still names it
}

// TestImageBuildIsDebugged fails builds and keeps their machines, which the next apply or destroy deletes. The output of the
// steps is in Terraform's log and in the file, without the secret.
func TestImageBuildIsDebugged(t *testing.T) {
	emulatedOnly(t)
	c := newCloud(t, ofContainers.lenient())
	tf, configure := c.imageState(t)
	terraformLog := filepath.Join(t.TempDir(), "terraform.log")
	tf.Env = append(tf.Env, "TF_LOG_PROVIDER=INFO", "TF_LOG_PATH="+terraformLog)
	steps := func(last string) {
		configure(fmt.Sprintf(`
  keep_failed_machine = true
  service_account     = %q
  scopes              = ["storage-ro"]
  storage_location    = "us-east4"
  provision_secrets   = { token = %q }
  provision = [
    { name = "greet", shell = { inline = ["printf %%s Hel; echo lo", "echo $TOKEN >&2", "touch /greeted"], secret_env = { TOKEN = "token" } } },
    { name = "last", shell = { inline = [%q] } },
  ]`, account, secret, last))
	}
	fail := func(images ...string) string {
		out := tf.Must(t, 1, "apply", "-auto-approve", "-input=false")
		login := regexp.MustCompile(`gcloud compute ssh (\S+) --project ` + c.project + ` --zone us-east4-a --internal-ip`).FindStringSubmatch(out)
		if login == nil || strings.Contains(out, secret) {
			t.Fatalf("the output has no command, or the secret:\n%s", out)
		}
		if got := c.baked(); !slices.Equal(got, append(images, "machine "+login[1])) {
			t.Fatalf("got %v, want only the machine %s", got, login[1])
		}
		return login[1]
	}

	steps("echo broken; exit 3")
	machine, err := c.instances.Get(t.Context(), &computepb.GetInstanceRequest{Project: c.project, Zone: "us-east4-a", Instance: fail()})
	must(t, err)
	if got := machine.GetServiceAccounts(); len(got) != 1 || got[0].GetEmail() != account || !strings.HasSuffix(got[0].GetScopes()[0], "/devstorage.read_only") {
		t.Errorf("service accounts: %v", got)
	}
	shell := c.shell(machine)
	if out, err := shell.Run(t.Context(), "ls /greeted"); err != nil {
		t.Errorf("on the kept machine: %v: %s", err, out)
	}
	shell.Drop()
	for _, file := range []string{terraformLog, filepath.Join(tf.Path, ".terraform", "holdfast", c.project, c.name+"-base.log")} {
		text, err := os.ReadFile(file)
		must(t, err)
		for _, want := range []string{"step greet | Hello", "step greet | (secret)", "step last | broken"} {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s lacks %q:\n%s", file, want, text)
			}
		}
		if strings.Contains(string(text), secret) {
			t.Errorf("%s has the secret", file)
		}
	}
	tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := c.baked(); len(left) > 0 {
		t.Errorf("after a destroy: %v", left)
	}

	fail()
	steps("true")
	tf.Apply(t)
	tf.RequireEmptyPlan(t)
	left := c.baked()
	if len(left) != 1 || !strings.HasPrefix(left[0], "image ") {
		t.Fatalf("got %v, want one image", left)
	}
	image, err := c.images.Get(t.Context(), &computepb.GetImageRequest{Project: c.project, Image: strings.TrimPrefix(left[0], "image ")})
	if err != nil || !slices.Equal(image.GetStorageLocations(), []string{"us-east4"}) {
		t.Errorf("storage locations: %v, %v", image.GetStorageLocations(), err)
	}

	// A failed rebuild leaves the image in the state, and the apply after a revert deletes only the machine.
	steps("false")
	fail(left[0])
	steps("true")
	if out := tf.Must(t, 0, "apply", "-auto-approve", "-input=false"); !strings.Contains(out, "0 added, 1 changed, 0 destroyed") || !slices.Equal(c.baked(), left) {
		t.Errorf("after the revert, the project has %v:\n%s", c.baked(), out)
	}
	tf.RequireEmptyPlan(t)
}
