// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// TestDestroyWithCopiedMounts destroys a cluster while a mount namespace that was created after it, as a
// container's is, has private copies of its mounts. It is not parallel, because the namespace would copy
// the mounts of other tests too.
func TestDestroyWithCopiedMounts(t *testing.T) {
	needRoot(t)
	f := newFixture(t, true, "a")
	f.ensure(t)

	container := exec.Command("cat") // runs until its input is closed
	container.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	input, err := container.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := container.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = input.Close(); _ = container.Wait() })
	copies, err := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", container.Process.Pid))
	if point := f.disk(t, "side").v.point; err != nil || !strings.Contains(string(copies), point) {
		t.Fatalf("the namespace has no copy of %s: %v\n%s", point, err, copies)
	}

	f.destroy(t)
}
