// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
)

// TestAccTotalLoss deletes the processes and disks of a protected cluster. Without restore_from an apply fails. With it,
// an apply that is killed and run again restores the cluster under its ID. It is then killed at each step.
func TestAccTotalLoss(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("disks that can be taken away need root")
	}
	s := newSite(t, false)
	c := &damaged{workdir: newWorkdir(s), keyless: true}
	c.configured(guarded)
	c.must(0, "apply", "-auto-approve")
	id := c.status("a").Spec.Cluster.ID
	if err := s.client().Put(t.Context(), "unmanaged", []byte("saved"), api.Write{}); err != nil {
		t.Fatal(err)
	}
	var saved strings.Builder
	if err := s.client().SaveSnapshot(t.Context(), &saved, api.Read{}); err != nil {
		t.Fatal(err)
	}
	c.file("backup.snap", saved.String())
	restoring := fmt.Sprintf("%s\nrestore_from = %q", guarded, filepath.Join(c.dir, "backup.snap"))
	c.keyless = false // the snapshot lacks the managed key

	lose := func() { c.dead(); c.directoryGone() }
	recovered := func(after string) {
		t.Helper()
		c.must(0, "apply", "-auto-approve")
		for key, want := range map[string]string{"unmanaged": "saved", "k": "v"} {
			if got, err := s.client().GetValue(t.Context(), key, api.Read{}); err != nil || string(got) != want {
				t.Fatalf("after %s: %s is %q, want %q: %v", after, key, got, want, err)
			}
		}
		if got := c.status("a").Spec.Cluster.ID; got != id {
			t.Fatalf("after %s: the ID is %s, want %s", after, got, id)
		}
		c.must(0, "plan", "-detailed-exitcode")
	}

	c.diskGone()
	c.configured(restoring)
	c.requireOutput(c.must(2, "plan", "-detailed-exitcode"), "This change recreates and restores the cluster")
	c.killAt("spec: initial", true, "apply", "-auto-approve")
	c.configured(guarded) // the half-created cluster is empty, and is not mistaken for the old one
	c.requireOutput(c.must(1, "apply", "-auto-approve"), "Set restore_from")
	c.configured(restoring)
	recovered("the loss of the data disk")

	lose()
	if err := os.Remove(c.progress); err != nil {
		t.Fatal(err)
	}
	recovered("the loss of the directory")
	progress, err := os.ReadFile(c.progress)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Collect(strings.Lines(string(progress)))
	for _, line := range sample.Draw(sample.Read(t), 3, lines) {
		_, step, _ := strings.Cut(strings.TrimSpace(line), "acc: ")
		step = step[:strings.IndexFunc(step+"0", unicode.IsDigit)] // numbers differ between runs
		lose()
		c.killAt(step, true, "apply", "-auto-approve")
		recovered("a kill at " + step)
		t.Log("killed at:", step)
	}

	c.requireOutput(c.must(1, "destroy", "-auto-approve"), "The cluster is protected")
	lose()
	c.must(0, "destroy", "-auto-approve")
	for _, left := range leftovers(s.dir) {
		t.Error("left behind: " + left)
	}
}
