// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/containers"
	"github.com/holdfastdb/terraform-provider-holdfast/test/vm"
)

// TestBoot installs, upgrades and removes the .deb under systemd, in an ephemeral Debian container without a network.
func TestBoot(t *testing.T) {
	deb := released(t, debPackage)
	if os.Geteuid() != 0 {
		t.Skip("requires root to run a container")
	}
	tree, err := containers.Tree(t.Context())
	if errors.Is(err, vm.ErrMissing) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	shared := t.TempDir()
	for from, mode := range map[string]os.FileMode{deb: 0o644, filepath.Join("testdata", "boot.sh"): 0o755} {
		b, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(shared, filepath.Base(from)), b, mode); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// systemd runs the script, and the container exits with the script's exit code.
	out, err := exec.CommandContext(ctx, "systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--boot", "--console=pipe", "--private-network",
		"--volatile=overlay", "--directory="+tree, "--machine=holdfast-package", "--bind="+shared+":/shared", "--", "systemd.run=/shared/boot.sh").CombinedOutput()
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(shared, "log")) // missing if the container did not boot
		t.Fatalf("%v\n%s\n%s", err, log, out)
	}
}
