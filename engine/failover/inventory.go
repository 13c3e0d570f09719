// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// A journal's inventory lists its files and their sizes, because the records of a deleted or truncated file leave no other
// trace (rule 6). It is on the side disk, since files are also created while the primary hangs. A file is listed after it
// is durable and before it is used, and is unlisted before it is removed.
//
//	{"version":1,"sizes":{"1":16777216,…},"crc32c":"…"}
//
// The name is that of an incomplete journal file, but the file is complete. An absent or damaged inventory proves nothing,
// and is written again.
const (
	inventoryName    = "inventory" + journalSuffix + ".new"
	inventoryVersion = 1
)

type inventory struct {
	Version int           `json:"version"`
	Sizes   map[int]int64 `json:"sizes"` // by file number
}

var inventoryFormat = statefile.File[inventory]{
	Encoding: statefile.Checked,
	Version:  inventoryVersion, VersionOf: func(v *inventory) *int { return &v.Version },
}

func inventoryOf(files []*journalFile) inventory {
	inv := inventory{Version: inventoryVersion, Sizes: map[int]int64{}}
	for _, f := range files {
		inv.Sizes[f.num] = f.size
	}
	return inv
}

// decodeInventory returns an empty inventory unless b is a valid one.
func decodeInventory(b []byte) inventory {
	inv, err := inventoryFormat.Decode(b)
	if err != nil {
		return inventory{}
	}
	return inv
}

// checkInventory compares the files of a journal that is being opened with its inventory, which it returns. A journal
// that is not armed may lack files.
func (j *journal) checkInventory(armed bool) (inventory, error) {
	b, err := vfs.ReadAll(j.fs.Open, filepath.Join(j.dir, inventoryName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, vfs.ErrCorrupt) {
		return inventory{}, err
	}
	listed := decodeInventory(b)
	found := inventoryOf(j.files)
	for _, num := range slices.Sorted(maps.Keys(listed.Sizes)) {
		size, exists := found.Sizes[num]
		switch {
		case !exists && armed:
			return listed, inFile(journalPath(j.dir, num), damaged("the file is missing"))
		case exists && size < listed.Sizes[num]:
			return listed, errTruncated(journalPath(j.dir, num), listed.Sizes[num], size)
		}
	}
	return listed, nil
}

func errTruncated(path string, from, to int64) error {
	return inFile(path, damaged("it was truncated from %d to %d bytes", from, to))
}

// saveInventory durably replaces the inventory. On a full disk it removes it instead, so that the journal can still be
// replayed and shrunk.
func (j *journal) saveInventory(inv inventory) error {
	b, err := inventoryFormat.Encode(inv)
	if err != nil {
		return err
	}
	err = vfs.WriteFileAtomic(j.fs, filepath.Join(j.dir, inventoryName), b)
	if errors.Is(diskAdvice(err), ErrFull) {
		return removeDurably(j.fs, j.dir, inventoryName)
	}
	return err
}

// removeDurably removes a file, unless it or its directory is missing.
func removeDurably(fsys vfs.FS, dir, name string) error {
	err := fsys.Remove(filepath.Join(dir, name))
	if err == nil || errors.Is(err, fs.ErrNotExist) { // an earlier removal may not be durable
		err = fsys.SyncDir(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
