// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A StoredSnapshot is a snapshot of a stopped partition. Any of its files may be damaged.
type StoredSnapshot struct {
	// Index, Term and Taken come from the name of its directory.
	Index, Term uint64
	Taken       time.Time
	// MetaErr is why its metadata cannot be read. Configuration is then empty.
	MetaErr       error
	Configuration raft.Configuration

	dir  string
	meta *snapshotMeta
}

// StoredSnapshots lists the snapshots of the partition in dir, the newest first. Unlike OpenSnapshots, it changes nothing.
func StoredSnapshots(dir string) ([]StoredSnapshot, error) {
	dir = filepath.Join(dir, SnapshotDir)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, vfs.ReadError(dir, err)
	}
	var all []StoredSnapshot
	for _, e := range entries {
		name, ok := parseSnapshotName(e.Name())
		if !ok || !e.IsDir() {
			continue
		}
		s := StoredSnapshot{Index: name.index, Term: name.term, Taken: name.taken(), dir: filepath.Join(dir, name.id)}
		s.meta, _, s.MetaErr = readMeta(vfs.OS{}.Open, s.dir, name)
		if s.meta != nil {
			s.Configuration = s.meta.Configuration
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b StoredSnapshot) int { return cmp.Compare(b.Index, a.Index) })
	return all, nil
}

func (n snapshotName) taken() time.Time {
	_, stamp, _ := strings.CutLast(n.id, "-")
	milliseconds, _ := strconv.ParseInt(stamp, 10, 64) // parseSnapshotName has checked it
	return time.UnixMilli(milliseconds)
}

// Restore loads the snapshot into m, or leaves m unchanged. The state has its own checksums, so it needs no metadata. Damage is
// a vfs.CorruptError.
func (s StoredSnapshot) Restore(m *kv.StateMachine) error {
	if s.meta != nil {
		if err := verifyState(vfs.OS{}.Open, s.dir, s.meta, unpaced); err != nil {
			return err
		}
	}
	path := filepath.Join(s.dir, stateFile)
	file, err := vfs.OS{}.Open(path)
	if err != nil {
		return vfs.RequiredError(path, err)
	}
	defer func() { _ = file.Close() }() // it was only read
	err = m.Restore(io.NewSectionReader(file, 0, math.MaxInt64))
	if err != nil && s.meta == nil { // even an unknown version may be damage
		return &vfs.CorruptError{Path: path, Err: err}
	}
	return vfs.ReadError(path, err)
}
