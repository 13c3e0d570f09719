// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A DirRenamer is a Disks that renames directories itself.
type DirRenamer interface {
	// RenameDir durably renames a directory within one disk. It returns fs.ErrNotExist if from does not exist.
	RenameDir(from, to string) error
}

// A ClosedLog is the place of a log that is not open.
type ClosedLog struct {
	Partition string
	Dir       string // of the partition
	StorePath string
	Identity  store.Identity

	disks    Disks
	journals []string // the directories that its journals may have
}

// ClosedLog returns the place of the log of the i-th store, which must not be open.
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

// QuerySize is like Log.QuerySize.
func (l ClosedLog) QuerySize() (total, free int64) {
	size := statfs
	if s, ok := l.disks.(sizer); ok {
		size = s.Size
	}
	total, free, err := size(l.Dir)
	if err != nil {
		return 0, 0
	}
	return total, free
}

// SetAside durably renames the log's journals by appending a suffix, and then its directory to a path on the same disk.
// The store then has a lost log. After a crash the directory is either moved, or in place and possibly without its journals.
func (l ClosedLog) SetAside(to, journalSuffix string) error {
	if err := store.MarkBootstrapped(l.StorePath, l.Partition); err != nil { // the empty log must not pass for a new one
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
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(vfs.OS{}.SyncDir(filepath.Dir(to)), vfs.OS{}.SyncDir(filepath.Dir(from)))
}
