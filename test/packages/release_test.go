// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// These patterns match the files of a release that are for this machine, and the files that every release has once.
const (
	providerArchive = "terraform-provider-holdfast_*_linux_" + runtime.GOARCH + ".zip"
	binaryArchive   = "holdfast-*-linux-" + runtime.GOARCH + ".tar.gz"
	debPackage      = "holdfast_*_" + runtime.GOARCH + ".deb"
	rpmPackage      = "holdfast_*_" + runtime.GOARCH + ".rpm"

	providerSums = "terraform-provider-holdfast_*_SHA256SUMS"
	otherSums    = "holdfast-*-checksums.txt"
	manifestFile = "terraform-provider-holdfast_*_manifest.json"
)

// folder returns the directory with the release artifacts.
func folder(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("HOLDFAST_RELEASE")
	if dir == "" {
		t.Skip("requires the release artifacts; run make test-long SUITE=packages")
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
	name := filepath.Base(released(t, providerSums))
	return strings.TrimSuffix(strings.TrimPrefix(name, "terraform-provider-holdfast_"), "_SHA256SUMS")
}

// checksums returns the digests in a checksum file, by file name.
func checksums(t *testing.T, path string) map[string]string {
	t.Helper()
	sums := map[string]string{}
	for line := range strings.Lines(readFile(t, path)) {
		digest, name, ok := strings.Cut(strings.TrimSpace(line), "  ")
		if !ok {
			t.Fatalf("%s has a line that is not in the format of sha256sum: %q", path, line)
		}
		sums[name] = digest
	}
	return sums
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	return string(read(t, os.DirFS(filepath.Dir(path)), filepath.Base(path)))
}
