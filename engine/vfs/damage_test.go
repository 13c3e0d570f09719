// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs_test

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// Only a failure of the disk is damage, in whichever call of a read it occurs.
func TestClassified(t *testing.T) {
	for cause, damage := range map[error]bool{
		syscall.EIO: true, syscall.EMFILE: false, syscall.ENFILE: false, syscall.ENOMEM: false, syscall.EACCES: false,
		syscall.EPERM: false, syscall.EROFS: false, syscall.ENOENT: false, fs.ErrClosed: false, context.Canceled: false,
	} {
		for _, call := range []vfstest.Kind{vfstest.Open, vfstest.OpenReadWrite, vfstest.List, vfstest.Size, vfstest.Read, vfstest.Write} {
			disk := vfstest.NewFaults(vfstest.NewMem())
			if err := errors.Join(disk.MkdirAll("/d"), vfs.WriteFileAtomic(disk, "/d/f", []byte("x"))); err != nil {
				t.Fatal(err)
			}
			disk.Add(vfstest.Fault{Match: vfstest.Match{Kind: call}, Err: cause})
			err := useFile(vfs.Classified(disk))
			want := damage && call != vfstest.Write
			if !errors.Is(err, cause) || errors.Is(err, vfs.ErrCorrupt) != want || errors.Is(err, vfs.ErrUnreadable) != want {
				t.Errorf("%v in %v: got %v, want damage: %t", cause, call, err, want)
			}
		}
	}
}

func useFile(fsys vfs.FS) error {
	uncached, err := vfs.OpenUncached(fsys, "/d/f")
	if err != nil {
		return err
	}
	f, err := fsys.OpenReadWrite("/d/f")
	if err != nil {
		return err
	}
	_, listErr := fsys.List("/d")
	_, sizeErr := uncached.Size()
	return errors.Join(listErr, sizeErr, vfs.Rewrite(f, 0, 1), f.Close(), uncached.Close())
}
