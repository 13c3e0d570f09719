// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"encoding/binary"
	"errors"
	"iter"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

const (
	// rewriteDir holds a rewritten database until it is renamed over raft.db. It is also the directory of a conversion,
	// so every release with conversions deletes what a crash leaves in it.
	rewriteDir = "converting"
)

// Salvage implements logstore.Salvage.
type Salvage struct {
	reader reader // without a database
	file   vfs.File
	view   *boltfile.ReadTx
	runs   runs
	stable map[string][]byte
}

// OpenSalvage opens the existing raft.db in dir. The caller must ensure that no engine opens it.
func OpenSalvage(dir string) (*Salvage, error) {
	path := filepath.Join(dir, FileName)
	file, err := vfs.OS{}.Open(path)
	if err != nil {
		return nil, err
	}
	view, small, err := boltfile.Salvage(path, file, layout)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &Salvage{reader: reader{path: path}, file: file, view: view, runs: decodeRuns(view.Summary()), stable: small[confBucket]}, nil
}

// Bounds implements logstore.Salvage. Every commit records them.
func (s *Salvage) Bounds() (first, last uint64, exact bool) {
	first, last = s.runs.bounds()
	return first, last, true
}

// GetLog implements logstore.Salvage.
func (s *Salvage) GetLog(index uint64, log *raft.Log) error { return s.reader.get(s.view, index, log) }

// Terms implements logstore.Salvage.
func (s *Salvage) Terms() map[uint64]uint64 {
	terms := map[uint64]uint64{}
	for _, r := range s.runs {
		terms[r.term] = r.last
	}
	return terms
}

// CurrentTerm implements logstore.Salvage.
func (s *Salvage) CurrentTerm() uint64 {
	if raw := s.stable[raftkey.CurrentTerm]; len(raw) == 8 {
		return binary.BigEndian.Uint64(raw)
	}
	return 0
}

// Rewrite implements logstore.Salvage.
func (s *Salvage) Rewrite(batches iter.Seq2[[]*raft.Log, error]) (err error) {
	disk := vfs.OS{}
	dir := filepath.Dir(s.reader.path)
	temp := filepath.Join(dir, rewriteDir)
	if err := (vfs.OS{}).RemoveAll(temp); err != nil {
		return err
	}
	if err := disk.Mkdir(temp); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, vfs.OS{}.RemoveAll(temp)) }()
	next, err := Open(temp, Options{})
	if err != nil {
		return err
	}
	if err := errors.Join(s.fill(next, batches), next.Close()); err != nil {
		return err
	}
	if err := disk.Rename(filepath.Join(temp, FileName), s.reader.path); err != nil {
		return err
	}
	return disk.SyncDir(dir)
}

func (s *Salvage) fill(next *Store, batches iter.Seq2[[]*raft.Log, error]) error {
	for batch, err := range batches {
		if err != nil {
			return err
		}
		if err := next.StoreLogs(batch); err != nil {
			return err
		}
	}
	return next.SetAll(s.stable, nil)
}

// Close implements io.Closer.
func (s *Salvage) Close() error { return s.file.Close() }
