// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestNewRunners manages a cluster of the previous release from CI runners that have only the state and the new provider. The
// state alone must keep the version and the host keys.
func TestNewRunners(t *testing.T) {
	tier.Need(t, tier.Long)
	released := os.Getenv("HOLDFAST_RELEASED_BINARY")
	if released == "" {
		t.Skip("HOLDFAST_RELEASED_BINARY is not set: make test-long sets it in a clone that has the release")
	}
	f := newForeign(t)
	newRunner := func(attributes string) {
		must(t, os.RemoveAll(filepath.Join(f.tf.Path, "known_hosts")))
		f.tf.Env = append(f.tf.Env, "XDG_CACHE_HOME="+t.TempDir())
		f.tf.File(t, "override.tf", "resource \"holdfast_cluster\" \"this\" {\n"+attributes+"\n}\n")
	}
	planShows := func(code int, text string) {
		t.Helper()
		out := terraform.Unwrap(f.tf.Must(t, code, "plan", "-detailed-exitcode", "-input=false"))
		if !strings.Contains(out, text) {
			t.Fatalf("the plan lacks %q:\n%s", text, out)
		}
	}
	runs := func(node, binary string) {
		t.Helper()
		if got := f.output(t, node, "sha256sum /usr/local/bin/holdfast"); !strings.HasPrefix(got, build.Sum(binary)) {
			t.Fatalf("node %s does not have %s", node, binary)
		}
	}
	const processes = "systemctl show -p MainPID 'holdfast*.service' | sort"
	pin := fmt.Sprintf("binary_version = %q\n", build.VersionOf(released))
	current := build.VersionOf(terraform.Built(t))

	newRunner(fmt.Sprintf("binary = %q", released))
	f.replace(t, true, f.all()...)
	f.tf.Apply(t)
	before := f.output(t, "b", processes)

	t.Log("pin the version, and replace a machine")
	newRunner("")
	planShows(2, " → "+current+" (sha256")
	newRunner(pin)
	f.replace(t, false, "a")
	f.tf.Apply(t)
	runs("a", released)
	if after := f.output(t, "b", processes); after != before || before == "" {
		t.Errorf("node b has the processes %q, and had %q", after, before)
	}
	newRunner(pin)
	f.tf.RequireEmptyPlan(t)
	// Terraform 1.11 may exit with 2 despite this report, because it reorders the state's sensitive attributes.
	if out := f.tf.Must(t, 0, "plan", "-refresh-only"); !strings.Contains(out, "No changes.") {
		t.Errorf("a refresh finds drift:\n%s", out)
	}

	t.Log("upgrade")
	pin = fmt.Sprintf("binary_version = %q\n", current)
	newRunner(pin)
	f.tf.Apply(t)
	runs("b", terraform.Built(t))

	t.Log("regenerate a host key, and accept it")
	key := f.output(t, "c", "sudo sh -c 'rm /etc/ssh/ssh_host_* && ssh-keygen -A && systemctl reload ssh' >/dev/null; "+
		"cat /etc/ssh/ssh_host_ed25519_key.pub")
	newRunner(pin)
	planShows(2, "pinned in the Terraform state") // a refresh warns of a node that it cannot observe
	newRunner(pin + fmt.Sprintf(`nodes = { for name, vm in terraform_data.vm :
  name => { address = vm.output, instance_id = vm.id, host_keys = name == "c" ? [%q] : null } }`, strings.TrimSpace(key)))
	f.tf.Apply(t)
	newRunner(pin)
	f.tf.Apply(t)
	f.tf.RequireEmptyPlan(t)
}
