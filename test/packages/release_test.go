// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// folder returns the directory with the release artifacts.
func folder(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("HOLDFAST_RELEASE")
	if dir == "" {
		t.Skip("requires the release artifacts; run make testpackage")
	}
	return dir
}

// released returns the only release artifact that matches pattern.
func released(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(folder(t), pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s in %s: %v, %v; want exactly one file", pattern, folder(t), found, err)
	}
	return found[0]
}

// version returns the release's version.
func version(t *testing.T) string {
	t.Helper()
	name := filepath.Base(released(t, "*_SHA256SUMS"))
	return strings.TrimSuffix(strings.TrimPrefix(name, "terraform-provider-holdfast_"), "_SHA256SUMS")
}

// TestSums checks that every artifact has a correct checksum.
func TestSums(t *testing.T) {
	sums := released(t, "*_SHA256SUMS")
	cmd := exec.CommandContext(t.Context(), "sha256sum", "--check", "--strict", sums)
	cmd.Dir = filepath.Dir(sums)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	entries, err := os.ReadDir(filepath.Dir(sums))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), filepath.Base(sums)) && !strings.Contains(string(out), e.Name()+": OK\n") {
			t.Errorf("%s has no checksum", e.Name())
		}
	}
}
