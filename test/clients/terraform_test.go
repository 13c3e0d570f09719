// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	consul "github.com/hashicorp/consul/api"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestTerraformBackend stores a Terraform state of several megabytes with Terraform's Consul backend. The state must
// survive a leader change, and its lock must exclude a concurrent run.
func TestTerraformBackend(t *testing.T) {
	terraform := os.Getenv("TF_ACC_TERRAFORM_PATH")
	if terraform == "" {
		t.Skip("requires TF_ACC_TERRAFORM_PATH")
	}
	c := start(t)
	leader := c.Leader("default")
	at := c.Follower("default")
	run := func(ctx context.Context, dir string, args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, terraform, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "TF_IN_AUTOMATION=1", "CHECKPOINT_DISABLE=1", "TF_CLI_CONFIG_FILE=/dev/null")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	module := func(kilobytes int) string {
		t.Helper()
		dir := t.TempDir()
		source := fmt.Sprintf(`
terraform {
  backend "consul" {
    address = %q
    scheme  = "http"
    path    = "states/test"
  }
}
resource "terraform_data" "big" {
  count = %d
  input = join("", [for i in range(1024) : format("%%01024d", i)])
}`, c.Node(at).HTTPAddr(), kilobytes/1024)
		if err := os.WriteFile(filepath.Join(dir, "main.tf"), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := run(t.Context(), dir, "init", "-no-color"); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return dir
	}
	dir := module(3 << 10) // the state holds the data twice, as input and as output
	if out, err := run(t.Context(), dir, "apply", "-auto-approve", "-no-color"); err != nil {
		t.Fatalf("%v\n%.2000s", err, out)
	}
	c.Kill(leader)
	if out, err := run(t.Context(), dir, "plan", "-detailed-exitcode", "-no-color"); err != nil {
		t.Errorf("plan after the leader was killed: %v\n%.2000s", err, out)
	}
	// A run holds the lock while it prompts for confirmation.
	first := exec.CommandContext(t.Context(), terraform, "destroy", "-no-color")
	first.Dir = dir
	first.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1", "TF_CLI_CONFIG_FILE=/dev/null")
	answer, err := first.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	first.Stdout, first.Stderr = &out, &out
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	kv := client(t, c, at).KV()
	cluster.Eventually(t, "the state to be locked", func() error {
		p, _, err := kv.Get("states/test/.lock", &consul.QueryOptions{})
		if err == nil && (p == nil || p.Session == "") {
			err = fmt.Errorf("the lock is %+v", p)
		}
		return err
	})
	second, err := run(t.Context(), dir, "plan", "-no-color")
	if err == nil || !strings.Contains(second, "Lock Info") || !strings.Contains(second, "OperationTypeApply") {
		t.Errorf("concurrent run: got %v, want a lock error\n%.2000s", err, second)
	}
	if _, err := answer.Write([]byte("yes\n")); err != nil {
		t.Fatal(err)
	}
	if err := first.Wait(); err != nil {
		t.Errorf("%v\n%.2000s", err, out.String())
	}
}
