// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

var metaLayout = boltfile.Layout{Small: []string{metadb.MetaBucket, metadb.StableBucket}}

// metaDB is wal-meta.db in raft-wal's format, with the checksums of package boltfile (types.MetaStore).
type metaDB struct {
	readOnly bool
	db       *boltfile.DB // nil before Load
}

// Load implements types.MetaStore.
func (m *metaDB) Load(dir string) (state types.PersistentState, err error) {
	path := filepath.Join(dir, MetaFileName)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && !m.readOnly {
		if err := boltfile.Create(path, path+".tmp", metaLayout); err != nil {
			return state, err
		}
	}
	if m.db, err = boltfile.Open(path, boltfile.Options{Layout: metaLayout, ReadOnly: m.readOnly}); err != nil {
		return state, matchBoth(err)
	}
	raw := m.db.Get(metadb.MetaBucket, []byte(metadb.MetaKey))
	if raw == nil {
		return state, nil
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(&state); err != nil {
		return state, corrupt(path, "its list of segments cannot be decoded: %v", err)
	}
	return state, nil
}

// CommitState implements types.MetaStore.
func (m *metaDB) CommitState(state types.PersistentState) error {
	raw, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return m.set(metadb.MetaBucket, map[string][]byte{metadb.MetaKey: raw})
}

// GetStable implements types.MetaStore. It returns what Load verified or what was set since.
func (m *metaDB) GetStable(key []byte) ([]byte, error) {
	return m.db.Get(metadb.StableBucket, key), nil
}

// SetStable implements types.MetaStore.
func (m *metaDB) SetStable(key, value []byte) error {
	return m.SetAllStable(map[string][]byte{string(key): value})
}

// SetAllStable stores several values in one commit.
func (m *metaDB) SetAllStable(values map[string][]byte) error {
	return m.set(metadb.StableBucket, values)
}

func (m *metaDB) set(bucket string, values map[string][]byte) error {
	return matchBoth(m.db.Update(func(tx *boltfile.Tx) error { return tx.Set(bucket, values) }))
}

// Scrub verifies the file on the disk, and returns how many bytes it read.
func (m *metaDB) Scrub() (int, error) {
	n, err := m.db.Scrub()
	return n, matchBoth(err)
}

// Close implements io.Closer.
func (m *metaDB) Close() error {
	if m.db == nil {
		return nil
	}
	return m.db.Close()
}

// checkSegments checks that the list of segments is consistent, and that it agrees with the directory and with the
// durable mark (mark.go), before anything acts on it. The list has no checksum if a release before 0.3.0 wrote it, and
// raft-wal deletes every segment that is not in it.
func checkSegments(fsys vfs.FS, dir string, state types.PersistentState, durable *mark) error {
	path := filepath.Join(dir, MetaFileName)
	listed := map[uint64]string{}
	for i, s := range state.Segments {
		valid := s.Codec == wal.CodecBinaryV1 && s.BaseIndex > 0 && s.MinIndex >= s.BaseIndex && (i == 0 || s.MinIndex == s.BaseIndex)
		if i == len(state.Segments)-1 {
			valid = valid && s.SealTime.IsZero() && s.MaxIndex == 0 && s.ID+1 == state.NextSegmentID
		} else {
			next := state.Segments[i+1]
			valid = valid && !s.SealTime.IsZero() && s.MinIndex <= s.MaxIndex && s.MaxIndex+1 == next.BaseIndex && s.ID < next.ID &&
				s.IndexStart > fileHeaderLen && s.IndexStart <= math.MaxUint32
		}
		if !valid {
			return corrupt(path, "its record of segment %s is invalid", segment.FileName(s))
		}
		listed[s.ID] = segment.FileName(s)
	}
	if durable != nil && durable.segment >= state.NextSegmentID {
		return corrupt(path, "it does not list segment %d, which was in use", durable.segment)
	}
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		_, id, ok := parseSegmentName(name)
		if !ok {
			continue
		}
		// A segment is listed before its file is created, so a crash cannot explain a file that the list has never had.
		if want, ok := listed[id]; id >= state.NextSegmentID || ok && name != want {
			return corrupt(path, "it does not list segment %s", name)
		}
	}
	for _, s := range state.Segments {
		if (!s.SealTime.IsZero() || durable.of(s.ID) != mark{}) && !slices.Contains(names, listed[s.ID]) {
			return missing(filepath.Join(dir, listed[s.ID]))
		}
	}
	return nil
}

// parseSegmentName is the inverse of segment.FileName.
func parseSegmentName(name string) (base, id uint64, ok bool) {
	_, err := fmt.Sscanf(name, "%020d-%016x.wal", &base, &id)
	return base, id, err == nil && strings.HasSuffix(name, ".wal")
}

// checkList is checkSegments for a caller to whom a missing segment is only a range of damaged entries.
func checkList(fsys vfs.FS, dir string, state types.PersistentState, durable *mark) error {
	err := checkSegments(fsys, dir, state, durable)
	file, ok := errors.AsType[*vfs.CorruptError](err)
	if ok && filepath.Base(file.Path) != MetaFileName {
		return nil
	}
	return err
}
