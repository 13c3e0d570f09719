// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/metrics"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	_ "github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/stdlog" // raft-wal replaces the standard logger
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/guard"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

const (
	// DirName is the log's directory in the partition's.
	DirName = "wal"
	// MetaFileName is the database whose presence identifies a directory as a log.
	MetaFileName = metadb.FileName

	// DefaultSegmentSizeMB is raft-wal's own default.
	DefaultSegmentSizeMB = options.DefaultSegmentSizeMB
)

// Options configure how a log is opened. The zero value is usable.
type Options struct {
	// SegmentSizeMB is the length of new segments in MiB, DefaultSegmentSizeMB
	// if 0.
	SegmentSizeMB int
	// Logger may be nil.
	Logger hclog.Logger
	// Metrics may be nil.
	Metrics metrics.Collector
}

// ValidateSegmentSizeMB rejects a size that raft-wal cannot use. 0 means the default.
func ValidateSegmentSizeMB(mb int) error {
	l := options.RaftLogStore{WAL: options.WAL{SegmentSizeMB: mb}}.WithDefaults()
	if refused := l.Validate(); refused != nil {
		return refused
	}
	return nil
}

// Open opens the log in dir, or creates an empty one. It creates dir if needed, but not its parent. The caller must
// ensure that no other process opens the log.
//
// Open reads the whole tail segment once to verify it. It does not wait for the spare.
func Open(dir string, o Options) (*Store, error) {
	if err := ValidateSegmentSizeMB(o.SegmentSizeMB); err != nil {
		return nil, fmt.Errorf("segment size: %w", err)
	}
	if o.SegmentSizeMB == 0 {
		o.SegmentSizeMB = DefaultSegmentSizeMB
	}
	if err := (vfs.OS{}).Mkdir(dir); err != nil {
		return nil, err
	}
	return open(config{
		dir:         dir,
		fs:          vfs.OS{},
		meta:        &metaDB{},
		segmentSize: o.SegmentSizeMB << 20,
		log:         o.Logger,
		metrics:     o.Metrics,
	})
}

// OpenOn opens the log in the existing directory dir on a test's file system. meta replaces the database of segments,
// terms and votes, because bbolt works only on real files. segmentSize is in bytes. SetAll is atomic only if meta has
// the method SetAllStable(map[string][]byte) error.
func OpenOn(fsys vfs.FS, dir string, segmentSize int, meta types.MetaStore) (*Store, error) {
	return open(config{dir: dir, fs: fsys, meta: meta, segmentSize: segmentSize})
}

// config is Options with the parts that tests replace.
type config struct {
	dir         string
	fs          vfs.FS
	meta        types.MetaStore
	segmentSize int
	log         hclog.Logger
	metrics     metrics.Collector
}

func open(c config) (*Store, error) {
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	if c.metrics == nil {
		c.metrics = &metrics.NoOpCollector{}
	}
	c.fs = vfs.Classified(c.fs)
	// An earlier attempt may have failed after creating a file but before syncing the directory.
	if err := c.fs.SyncDir(c.dir); err != nil {
		return nil, err
	}
	s := &Store{Guard: guard.New(c.dir), dir: c.dir, metrics: c.metrics}
	s.preallocator = newPreallocator(c.fs, c.dir, int64(c.segmentSize), c.log)
	if err := s.preallocator.adopt(); err != nil {
		return nil, err
	}
	f := &files{fs: c.fs, dir: c.dir, preallocator: s.preallocator, marker: newMarker(c.fs, c.dir, c.log), log: c.log}
	s.meta = &meta{MetaStore: c.meta, files: f, segmentSize: uint32(c.segmentSize), fail: s.Fail}

	go s.preallocator.run()
	go f.marker.run()
	w, err := wal.Open(c.dir,
		wal.WithMetaStore(s.meta),
		wal.WithSegmentFiler(&filer{Filer: segment.NewFiler(c.dir, f), files: f, fail: s.Fail}),
		wal.WithSegmentSize(c.segmentSize),
		wal.WithLogger(c.log),
		wal.WithMetricsCollector(c.metrics),
	)
	if err != nil {
		s.preallocator.close()
		f.marker.close()
		// raft-wal leaves the meta database open, and locked, when it fails.
		return nil, errors.Join(err, c.meta.Close())
	}
	s.wal = w
	s.preallocator.prepare()
	return s, nil
}
