// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Agents outlive the apply, so they must not inherit its descriptors, such as a lock taken by flock(1). This test fails
// without supervise.CloseOnExec.
func TestAgentInheritsNothing(t *testing.T) {
	t.Parallel()
	lock := filepath.Join(t.TempDir(), "lock")
	fd, err := syscall.Open(lock, syscall.O_CREAT|syscall.O_RDWR, 0o600) // os.Open would set O_CLOEXEC
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Close(fd) }()
	f := newFixture(t, false, "a")
	f.ensure(t)
	st, err := f.Node("a").Agent().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dir := fmt.Sprintf("/proc/%d/fd", st.Agent.PID)
	open, err := os.ReadDir(dir)
	if err != nil || len(open) < 3 {
		t.Fatalf("%v, %v", open, err)
	}
	for _, e := range open {
		if to, _ := os.Readlink(filepath.Join(dir, e.Name())); to == lock {
			t.Errorf("the agent inherited %s", to)
		}
	}
	f.destroy(t)
}
