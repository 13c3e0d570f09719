// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/sandbox"
)

// patience is the timeout for a command or for a condition to become true. It is shorter than the five minutes after which a
// forgotten blocking query would return anyway.
const patience = 3 * time.Minute

func TestMain(m *testing.M) {
	if os.Geteuid() == 0 {
		os.Exit(sandbox.Run(m))
	}
	os.Exit(m.Run())
}

// require skips a test unless it can build a fleet, and fails it if one of the other programs is missing.
func require(t testing.TB, programs ...string) {
	t.Helper()
	if !sandbox.Inside() {
		t.Skip("needs root, for the namespaces of its machines")
	}
	if !hasRecentConsul(t) {
		t.Skip("needs Consul 1.21 or later on PATH, which conda-forge does not have")
	}
	for _, name := range append(programs, "nft", "nsenter", "flock") {
		if _, err := exec.LookPath(name); err != nil {
			t.Fatalf("%s is not on PATH: make test-long SUITE=move installs it", name)
		}
	}
}

func hasRecentConsul(t testing.TB) bool {
	out, _ := exec.CommandContext(t.Context(), "consul", "version").Output() // a missing program prints no version
	match := regexp.MustCompile(`^Consul v(\d+)\.(\d+)`).FindStringSubmatch(string(out))
	if match == nil {
		return false
	}
	major, _ := strconv.Atoi(match[1])
	minor, _ := strconv.Atoi(match[2])
	return major > 1 || minor >= 21
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
