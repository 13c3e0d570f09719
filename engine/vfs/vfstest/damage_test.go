// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfstest_test

import (
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

func TestDamageReachesReads(t *testing.T) {
	mem := vfstest.NewMem("/d/log")
	if err := vfs.WriteFileAtomic(mem, "/d/log/a", []byte("1000")); err != nil {
		t.Fatal(err)
	}
	before, err := mem.Open("/d/log/a")
	if err != nil {
		t.Fatal(err)
	}
	if err := mem.Damage("/d/log/a", func(b []byte) []byte { b[0] ^= 8; return b }); err != nil {
		t.Fatal(err)
	}
	if err := mem.RenameDir("/d", "/aside/d"); err != nil || !slices.Equal(mem.Files(), []string{"/aside/d/log/a"}) {
		t.Fatalf("after the rename: %v, %v", mem.Files(), err)
	}
	after, err := mem.CrashClone(vfstest.LoseAll()).Open("/aside/d/log/a")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range []vfs.File{before, after} {
		got := make([]byte, 4)
		if _, err := f.ReadAt(got, 0); err != nil || string(got) != "9000" {
			t.Errorf("got %q, %v, want 9000", got, err)
		}
	}
}
