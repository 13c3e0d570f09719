// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root

package world_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
)

// hostDir is the variable that passes TestMountPropagation's directory to the process inside the world's namespace.
const hostDir = "HOLDFAST_TEST_WORLD_DIR"

func TestMain(m *testing.M) {
	if !world.Inside() {
		os.Exit(m.Run())
	}
	if err := inside(os.Getenv(hostDir)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// inside opens the world and mounts a file system. It then waits while the test uses the FIFO.
func inside(dir string) error {
	w, err := world.Open()
	if err != nil {
		return err
	}
	if err := unix.Mount("inside", filepath.Join(dir, "inside"), "tmpfs", 0, ""); err != nil {
		return err
	}
	if _, err := os.ReadFile(filepath.Join(dir, "fifo")); err != nil {
		return err
	}
	return w.Close()
}

// TestMountPropagation checks that a file system that the host unmounts is released in the namespace too, and that
// mounts in the namespace do not appear on the host. The directory is a shared mount, as all mounts are under systemd.
func TestMountPropagation(t *testing.T) {
	if _, err := exec.LookPath("ip"); err != nil || os.Geteuid() != 0 {
		t.Skip("requires root and ip")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	disk, own, fifo := filepath.Join(dir, "disk"), filepath.Join(dir, "inside"), filepath.Join(dir, "fifo")
	must(unix.Mount("shared", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { must(unix.Unmount(dir, unix.MNT_DETACH)) })
	must(unix.Mount("", dir, "", unix.MS_SHARED, ""))
	must(os.Mkdir(disk, 0o700))
	must(os.Mkdir(own, 0o700))
	must(unix.Mkfifo(fifo, 0o600))
	must(unix.Mount("disk", disk, "tmpfs", 0, ""))
	t.Setenv(hostDir, dir)

	mounted := func(pid int, point string) bool {
		return exec.CommandContext(t.Context(), "findmnt", "--task", strconv.Itoa(pid), "--mountpoint", point).Run() == nil
	}
	code, err := world.Enter(t.Context(), func(pid int) error {
		opened, err := os.OpenFile(fifo, os.O_WRONLY, 0) // blocks until the inside is ready
		if err != nil {
			return err
		}
		if !mounted(pid, own) || mounted(os.Getpid(), own) {
			t.Errorf("%s must be mounted inside only", own)
		}
		if err := unix.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
		if mounted(pid, disk) {
			t.Errorf("%s is still mounted inside after the host unmounted it", disk)
		}
		return opened.Close()
	})
	if code != 0 || err != nil {
		t.Errorf("exit code %d: %v", code, err)
	}
}
