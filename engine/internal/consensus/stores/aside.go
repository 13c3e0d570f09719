// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// A DirRenamer is a Disks that renames directories itself.
type DirRenamer interface {
	// RenameDir durably renames a directory within one disk. It returns fs.ErrNotExist if from does not exist.
	RenameDir(from, to string) error
}

// A ClosedLog is the location of a log that is not open.
type ClosedLog struct {
	Partition string
	Dir       string // of the partition
	StorePath string
	Identity  store.Identity

	disks    Disks
	journals []string // the directories in which it may have journals
}

// ClosedLog returns the location of the i-th store's log, which must not be open.
func (set *Set) ClosedLog(i int) ClosedLog {
	st, name := set.stores[i], store.PartitionName(i)
	l := ClosedLog{Partition: name, Dir: filepath.Join(st.cfg.Path, "raft", name), StorePath: st.cfg.Path, Identity: st.id, disks: set.cfg.Disks}
	for _, side := range append(set.cfg.previousSides(i), set.cfg.sidePath(i)) {
		if side != "" {
			l.journals = append(l.journals, filepath.Join(side, "side", st.id.StoreID, name))
		}
	}
	return l
}

// QuerySize queries the size of the data disk. It may block, and returns the zero value on an error.
func (l ClosedLog) QuerySize() space.Size {
	size, _ := querySize(l.disks, l.StorePath) // an unknown size limits nothing
	return size
}

// SetAside durably moves the log out of the way, after which the store treats it as lost. It first appends journalSuffix
// to the names of the journals, and then moves the log's directory to a path on the same disk. A crash in between leaves
// the directory in place, possibly without its journals.
func (l ClosedLog) SetAside(to, journalSuffix string) error {
	if err := store.MarkBootstrapped(l.StorePath, l.Partition); err != nil { // the empty log must not be mistaken for that of a new server
		return err
	}
	rename := renameDir
	if r, ok := l.disks.(DirRenamer); ok {
		rename = r.RenameDir
	}
	for _, dir := range l.journals { // the next log would refuse them as foreign
		if err := rename(dir, dir+journalSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return rename(l.Dir, to)
}

func renameDir(from, to string) error {
	if _, err := os.Lstat(from); err != nil { // on a read-only disk, a rename would fail with another error
		return err
	}
	if err := (vfs.OS{}).Rename(from, to); err != nil {
		return err
	}
	return errors.Join(vfs.OS{}.SyncDir(filepath.Dir(to)), vfs.OS{}.SyncDir(filepath.Dir(from)))
}
