// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// fullDisk creates no files.
type fullDisk struct{ vfs.FS }

func (fullDisk) Create(name string) (vfs.File, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.ENOSPC}
}

func TestCopyIsKeptUnlessItIsWrong(t *testing.T) {
	node, restored, onDisk := newKeyring(t), newKeyring(t), newKeyring(t)
	check(t, node.MakeCA(owner("a"), "1", now))
	check(t, errors.Join(node.CopyTo(restored, now), node.CopyTo(onDisk, now)))
	check(t, node.MakeCA(owner("a"), "2", now))

	err := node.CopyTo(NewKeyring(fullDisk{vfs.OS{}}, onDisk.dir), now)
	if h := held(t, onDisk); !errors.Is(err, syscall.ENOSPC) || !h.CAKey {
		t.Errorf("on a full disk: got %v, and the copy holds %+v", err, h)
	}
	check(t, node.CopyTo(onDisk, now))
	err = restored.CopyTo(onDisk, now)
	if h := held(t, onDisk); !errors.Is(err, errNewerCopy) || h.CARotation != "2" {
		t.Errorf("from an older boot disk: got %v, and the copy holds %+v", err, h)
	}
}
