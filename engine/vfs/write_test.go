// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs_test

import (
	"errors"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// TestRewrite checks that Rewrite makes data durable that a failed sync left only in the page cache, and that it
// touches nothing outside its range.
//
// It fails if Rewrite only syncs.
func TestRewrite(t *testing.T) {
	mem := vfstest.NewMem("/d")
	faults := vfstest.NewFaults(mem)
	f, err := faults.Create("/d/a")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("0123456789"), 0); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.SyncData(), mem.SyncDir("/d")); err != nil {
		t.Fatal(err)
	}
	faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.SyncData}, Err: syscall.EIO, Times: 1, Lost: true})
	if _, err := f.WriteAt([]byte("abcdefghij"), 0); err != nil {
		t.Fatal(err)
	}
	if err := f.SyncData(); err == nil {
		t.Fatal("the sync succeeded, want an error")
	}
	if err := vfs.Rewrite(f, 2, 7); err != nil {
		t.Fatal(err)
	}
	left, err := mem.CrashClone(vfstest.LoseAll()).Open("/d/a")
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 10)
	if _, err := left.ReadAt(got, 0); err != nil || string(got) != "01cdefg789" {
		t.Errorf("after a power cut it reads %q, %v", got, err)
	}
}
