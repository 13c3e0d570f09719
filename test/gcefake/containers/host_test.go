// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package containers_test

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestHostSettings checks that a machine cannot write the settings of the kernel that it shares with the host,
// and that it reads back the ones that the host agent sets.
func TestHostSettings(t *testing.T) {
	c := newCloud(t)
	c.machine("vm", "")
	c.hostKey("vm") // it has booted
	run := func(script string) string {
		t.Helper()
		out, err := c.machines.Exec(t.Context(), "vm", "/bin/sh", "-euc", script)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}

	// The pruned directories belong to the container's network, its control groups and its loop devices.
	writable := run(`find /proc/sys /proc/sysrq-trigger /sys -ignore_readdir_race \
		\( -path /proc/sys/net -o -path /sys/fs/cgroup -o -path /sys/devices/virtual/block -o -path /sys/devices/virtual/net \) -prune -o \
		-type f -writable -print 2>/dev/null | sort | head -20`)
	standIns := []string{"/proc/sys/vm/dirty_background_bytes", "/proc/sys/vm/dirty_bytes", "/proc/sys/vm/swappiness"}
	if diff := cmp.Diff(standIns, strings.Fields(writable)); diff != "" {
		t.Fatalf("writable kernel settings (-want +got):\n%s", diff)
	}
	// Checked before anything is written, so that a failing test does not change the host either.
	if got := run("stat --file-system --format=%T " + strings.Join(standIns, " ")); got != "tmpfs\ntmpfs\ntmpfs\n" {
		t.Fatalf("file systems of %v: %q, want tmpfs", standIns, got)
	}

	onHost := func() string {
		t.Helper()
		b, err := os.ReadFile("/proc/sys/vm/swappiness")
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	before := onHost()
	got := run("echo vm.swappiness = 17 >/etc/sysctl.d/90-test.conf; systemctl restart systemd-sysctl; cat /proc/sys/vm/swappiness")
	if got != "17\n" {
		t.Errorf("vm.swappiness in the machine = %q, want 17", got)
	}
	if after := onHost(); after != before {
		t.Errorf("vm.swappiness on the host changed from %q to %q", before, after)
	}
}
