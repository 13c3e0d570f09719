// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// TestCluster uses only the packages and Terraform to run a cluster with the provider from a mirror. The provider must
// find the holdfast binary in its own archive.
func TestCluster(t *testing.T) {
	archive := released(t, providerArchive)
	program := terraform(t)
	system := t.TempDir()
	installDeb(t, system)

	mirror := t.TempDir()
	b, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range registryHosts {
		write(t, filepath.Join(mirror, host, "holdfastdb/holdfast", filepath.Base(archive)), string(b))
	}
	runCluster(t, installation{
		terraform: program, holdfast: filepath.Join(system, "usr/bin/holdfast"),
		config:  fmt.Sprintf("provider_installation {\n  filesystem_mirror { path = %q }\n}\n", mirror),
		version: version(t),
	})
}

// registryHosts has the default registry of each program.
var registryHosts = map[string]string{"terraform": "registry.terraform.io", "tofu": "registry.opentofu.org"}

// terraform returns the path of Terraform or OpenTofu.
func terraform(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath(cmp.Or(os.Getenv("TF_ACC_TERRAFORM_PATH"), "terraform"))
	if err != nil {
		t.Skip("requires terraform; run make test-long SUITE=packages: ", err)
	}
	return program
}

// An installation is what a user has after following the installation guide.
type installation struct {
	terraform, holdfast string // paths of the programs
	config              string // Terraform's CLI configuration
	// version is the provider's version in a mirror or a registry. It is empty for a development override, which needs no
	// terraform init.
	version string
	env     []string // additional variables
}

const clusterConfig = `terraform {
  required_providers {
    holdfast = {
      source  = "holdfastdb/holdfast"
      version = %q
    }
  }
}

resource "holdfast_cluster" "first" {
  name                = "first"
  local               = { directory = abspath("cluster") }
  nodes               = { a = {}, b = {}, c = {} }
  deletion_protection = false
}

output "endpoints" {
  value = holdfast_cluster.first.endpoints
}
`

// A workspace is a new user's directory outside the source tree, with only the configuration of a cluster.
type workspace struct {
	dir string
	env []string
}

func newWorkspace(t *testing.T, in installation) workspace {
	t.Helper()
	home := t.TempDir()
	config := filepath.Join(home, "terraformrc")
	write(t, config, in.config)
	// PATH has sbin for the disk tools.
	env := []string{"HOME=" + home, "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "TF_CLI_CONFIG_FILE=" + config, "CHECKPOINT_DISABLE=1"}
	w := workspace{dir: filepath.Join(home, "work"), env: append(env, in.env...)}
	write(t, filepath.Join(w.dir, "main.tf"), fmt.Sprintf(clusterConfig, cmp.Or(in.version, ">= 0")))
	return w
}

// run returns a command's output. The error includes it.
func (w workspace) run(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = w.dir, w.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %v: %w\n%s", filepath.Base(name), args, err, out)
	}
	return string(out), err
}

var initArgs = []string{"init", "-input=false", "-no-color"}

// runCluster creates a cluster in a new workspace. It writes a key through one node, reads it from another, and checks
// that destroy leaves nothing behind. It returns the output of terraform init.
func runCluster(t *testing.T, in installation) (initialized string) {
	t.Helper()
	w := newWorkspace(t, in)
	must := func(name string, args ...string) string {
		t.Helper()
		out, err := w.run(t.Context(), name, args...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	destroy := []string{"destroy", "-auto-approve", "-input=false", "-no-color"}
	destroyed := false
	t.Cleanup(func() {
		if !destroyed { // the test failed, and its context is canceled
			if _, err := w.run(context.Background(), in.terraform, destroy...); err != nil {
				t.Log(err)
			}
		}
	})

	if in.version != "" {
		initialized = must(in.terraform, initArgs...)
	}
	must(in.terraform, "apply", "-auto-approve", "-input=false", "-no-color")
	var endpoints map[string]string
	if err := json.Unmarshal([]byte(must(in.terraform, "output", "-json", "endpoints")), &endpoints); err != nil {
		t.Fatal(err)
	}
	must(in.holdfast, "kv", "put", "-http-addr", endpoints["a"], "greeting", "hello")
	if got := must(in.holdfast, "kv", "get", "-http-addr", endpoints["b"], "greeting"); got != "hello\n" {
		t.Errorf("node b reads %q", got)
	}
	must(in.terraform, destroy...)
	destroyed = true
	if _, err := os.Stat(filepath.Join(w.dir, "cluster")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory of a destroyed cluster: %v", err)
	}
	return initialized
}
