// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs && long

// Package modules plans the module for Compute Engine with Google's real provider, against the emulator. Mocks cannot tell
// which changes replace a resource. make test-long SUITE=terraform-modules runs it.
package modules

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

const configuration = `
provider "google" {
  project                         = "holdfast-test"
  access_token                    = "none"
  compute_custom_endpoint         = "%s/compute/v1/"
  add_terraform_attribution_label = false
}

resource "google_compute_network" "prod" {
  name                    = "prod"
  auto_create_subnetworks = false
}

resource "google_compute_subnetwork" "db" {
  name                     = "db"
  region                   = "us-east4"
  network                  = google_compute_network.prod.name
  ip_cidr_range            = %q
  private_ip_google_access = true
}

module "orders" {
  source  = "./.."
  project = "holdfast-test"
  name    = "orders"
  zones   = ["us-east4-a", "us-east4-b", "us-east4-c"]
  %s
}
`

// emulated selects the module's resources that depend on the network and that the emulator can create.
var emulated = []string{"-target=module.orders.google_compute_address.api", "-target=module.orders.google_compute_instance_group.servers"}

// TestNetworkBesideTheModule creates a network together with the module, and widens its range. That must replace nothing,
// however the module refers to the subnetwork.
func TestNetworkBesideTheModule(t *testing.T) {
	const (
		byResource = "subnetwork_resource = google_compute_subnetwork.db"
		byName     = "subnetwork = google_compute_subnetwork.db.name"
		dependsOn  = "\ndepends_on = [google_compute_subnetwork.db]"
	)
	tf, endpoint := newProject(t)
	tf.File(t, "main.tf", fmt.Sprintf(configuration, endpoint, "10.9.0.0/24", byResource))
	tf.Must(t, 0, "get")
	tf.Must(t, 0, "plan", "-input=false")
	tf.Must(t, 0, slices.Concat([]string{"apply", "-auto-approve", "-input=false"}, emulated)...)

	for _, reference := range []string{byResource, byResource + dependsOn, byName, byName + dependsOn} {
		tf.File(t, "main.tf", fmt.Sprintf(configuration, endpoint, "10.9.0.0/23", reference))
		out := tf.Must(t, 0, slices.Concat([]string{"plan", "-input=false"}, emulated)...)
		if !strings.Contains(out, "0 to add, 1 to change, 0 to destroy") {
			t.Errorf("with %s, the plan changes more than the subnetwork:\n%s", reference, out)
		}
	}

	// A narrower range replaces the subnetwork. Google refuses that while it is in use, so the balancer must stay.
	tf.File(t, "main.tf", fmt.Sprintf(configuration, endpoint, "10.9.0.0/25", byResource))
	out := tf.Must(t, 0, slices.Concat([]string{"plan", "-input=false"}, emulated)...)
	if !strings.Contains(out, "1 to add, 0 to change, 1 to destroy") {
		t.Errorf("the plan replaces more than the subnetwork:\n%s", out)
	}
}

// newProject starts an emulator, and returns a working directory below a copy of the module.
func newProject(t *testing.T) (tf *terraform.Dir, endpoint string) {
	t.Helper()
	google := os.Getenv("HOLDFAST_GOOGLE_PROVIDER")
	if google == "" {
		t.Skip("HOLDFAST_GOOGLE_PROVIDER is not set: make test-long SUITE=terraform-modules runs this")
	}
	project, err := emulator.New(emulator.Established(emulator.Config{Zones: []string{"us-east4-a", "us-east4-b", "us-east4-c"}}))
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(project)
	t.Cleanup(web.Close)
	t.Cleanup(project.Close)

	tf = terraform.New(t, "modules/gce")
	tf.File(t, "dev.tfrc", fmt.Sprintf(`provider_installation {
  dev_overrides {
    "registry.terraform.io/holdfastdb/holdfast" = %q
    "hashicorp/google"                          = %q
  }
}`, filepath.Dir(terraform.Built(t)), filepath.Dir(google)))
	// Whatever Google's provider would send to another host goes to the emulator, which refuses it.
	tf.Env = append(tf.Env, "HOLDFAST_GCE_ENDPOINT="+web.URL, "HOME="+t.TempDir(),
		"HTTPS_PROXY="+web.URL, "NO_PROXY=127.0.0.1", "GCE_METADATA_HOST="+web.Listener.Addr().String())
	tf.Path = filepath.Join(tf.Path, "caller")
	if err := os.Mkdir(tf.Path, 0o700); err != nil {
		t.Fatal(err)
	}
	return tf, web.URL
}
