// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/filelock"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

const raftDir = "raft"

// partitionName matches the results of store.PartitionName.
var partitionName = lazyregexp.New(`^(default|p[0-9]+)$`)

// A source is the directory of a partition.
type source struct {
	dir string
	// root is its store, or dir itself for a partition that was copied out of its store.
	root string
}

func (s source) name() string { return filepath.Base(s.dir) }

// sourcesIn returns the partitions in a store, in a directory of evidence, or the one that path itself is.
func sourcesIn(path string) ([]source, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	dirs, err := partitionsIn(filepath.Join(path, raftDir))
	if errors.Is(err, fs.ErrNotExist) {
		dirs, err = partitionsIn(path)
		if partitionName.MatchString(filepath.Base(path)) {
			dirs = []string{path}
		}
	}
	if err != nil {
		return nil, err
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("%s has no partition: specify a server's store, which contains %s/default, or a directory in its %s/", path, raftDir, damage.EvidenceDir)
	}
	var all []source
	for _, dir := range dirs {
		all = append(all, source{dir: dir, root: rootOf(dir)})
	}
	return all, nil
}

func partitionsIn(dir string) (dirs []string, _ error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.Type().IsRegular() && partitionName.MatchString(e.Name()) {
			dirs = append(dirs, filepath.Join(dir, e.Name()))
		}
	}
	return dirs, err
}

func rootOf(partition string) string {
	parent := filepath.Dir(partition)
	grandparent := filepath.Dir(parent)
	switch {
	case filepath.Base(parent) == raftDir:
		return grandparent
	case filepath.Base(grandparent) == damage.EvidenceDir:
		return filepath.Dir(grandparent)
	}
	return partition
}

// setAside returns the other copies of the partition that repairs have kept in its store.
func (s source) setAside() (dirs []string) {
	all, _ := damage.ListEvidence(s.root) // they are only suggested, and a salvage must succeed on a failing disk
	for _, evidence := range all {
		dir := filepath.Join(evidence, s.name())
		if _, err := os.Stat(dir); err == nil && dir != s.dir {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// lock keeps engines out of the store. It does not create the lock file, which every engine does before it reads anything.
func (s source) lock() (unlock func(), _ error) {
	file, err := filelock.LockShared(filepath.Join(s.root, store.LockName))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return func() {}, nil
	case errors.Is(err, filelock.ErrLocked):
		return nil, store.ErrLocked
	case err != nil:
		return nil, err
	}
	return func() { _ = file.Close() }, nil // it was only read
}

// identity returns a vfs.CorruptError if the store's identity is lost.
func (s source) identity() (store.Identity, error) {
	id, err := store.Read(s.root)
	if errors.Is(err, store.ErrCorrupt) || errors.Is(err, store.ErrForeign) || errors.Is(err, store.ErrNoIdentity) {
		return id, vfs.Corrupt(filepath.Join(s.root, store.FileName), "it is missing or damaged, so it does not name the cluster")
	}
	return id, err
}

// checkOutside returns an error if file would be created in one of the directories or below it, under whatever name.
func checkOutside(file string, dirs []string) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	at, err := filepath.EvalSymlinks(filepath.Dir(file))
	if err != nil {
		return err
	}
	for below := ""; at != below; below, at = at, filepath.Dir(at) {
		for _, dir := range dirs {
			if sameFile(at, dir) {
				return fmt.Errorf("%s is inside %s, which must not change: specify a file on another disk", file, dir)
			}
		}
	}
	return nil
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
