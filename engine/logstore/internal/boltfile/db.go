// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// LockTimeout bounds the wait for a tool that has the file open.
const LockTimeout = time.Second

// Layout names the buckets of a database.
type Layout struct {
	Small []string
	Large string // empty if the database has no large bucket
}

func (l Layout) buckets() []string {
	if l.Large == "" {
		return l.Small
	}
	return append(slices.Clone(l.Small), l.Large)
}

// Options specify how to open a database.
type Options struct {
	Layout
	ReadOnly       bool
	NoFreelistSync bool
	// Inspect is called once, before anything is written, if the layout has a large bucket. It must walk all of that
	// bucket exactly once, so that Open can prove that no page has two uses.
	Inspect func(*ReadTx) error
}

// DB is an open database. Its methods may be called concurrently, except Close. Damage is reported as a
// *vfs.CorruptError. An error of Update is sticky.
type DB struct {
	source
	file     vfs.File
	layout   Layout
	pageSize int64
	bolt     *bbolt.DB

	write  sync.Mutex // held during Update
	failed error      // guarded by write
	states atomic.Pointer[states]
}

// states holds the two states that a reader may see, because bbolt shows a commit to readers before it is durable.
type states struct{ durable, committing *state }

// Create atomically and durably creates an empty database at path, by way of the file temp.
func Create(path, temp string, layout Layout) error {
	if err := (vfs.OS{}).Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bbolt.Open(temp, 0o600, &bbolt.Options{Timeout: LockTimeout})
	if err != nil {
		return fmt.Errorf("creating %s: %w", temp, err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		st := &state{small: map[string]map[string][]byte{}}
		for _, name := range layout.Small {
			st.small[name] = nil
		}
		for _, name := range layout.buckets() {
			if _, err := tx.CreateBucket([]byte(name)); err != nil {
				return err
			}
		}
		return putManifest(tx, st)
	})
	if err := errors.Join(err, db.Close()); err != nil {
		return fmt.Errorf("creating %s: %w", temp, err)
	}
	if err := (vfs.OS{}).Rename(temp, path); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(path))
}

// Open verifies the structure of the database at path and opens it. It does not change a file that fails the check.
func Open(path string, o Options) (_ *DB, err error) {
	file, err := vfs.OS{}.Open(path)
	if err != nil {
		return nil, vfs.ReadError(path, err)
	}
	db := &DB{source: source{path, file}, file: file, layout: o.Layout}
	defer func() {
		if err != nil {
			err = errors.Join(err, db.Close())
		}
	}()
	// A read-only handle excludes writers, and reads only the meta pages.
	lockErr := db.openBolt(bbolt.Options{ReadOnly: true})
	if errors.Is(lockErr, bolterrors.ErrTimeout) {
		return nil, lockErr
	}
	if err := db.verify(o.Inspect); err != nil {
		return nil, err
	}
	if lockErr != nil {
		return nil, lockErr
	}
	if !o.ReadOnly {
		err = db.reopenForWriting(o.NoFreelistSync)
	}
	if err != nil {
		return nil, err
	}
	return db, nil
}

func (db *DB) openBolt(o bbolt.Options) error {
	o.Timeout, o.FreelistType = LockTimeout, bbolt.FreelistMapType
	return db.contain(func() (err error) {
		if db.bolt, err = bbolt.Open(db.path, 0o600, &o); err != nil {
			return fmt.Errorf("opening %s: %w", db.path, err)
		}
		return nil
	})
}

// verify reads every page that is in use.
func (db *DB) verify(inspect func(*ReadTx) error) error {
	m, err := db.newestMeta()
	if err != nil {
		return err
	}
	db.pageSize = m.pageSize
	s := &snapshot{source: source{db.path, newPrefetcher(db.file)}, meta: m, used: map[uint64]struct{}{}}
	st, large, err := s.load(db.layout)
	if err != nil {
		return err
	}
	if large != nil {
		if err := inspect(&ReadTx{snapshot: s, large: large, summary: st.summary}); err != nil {
			return err
		}
	}
	db.states.Store(&states{durable: st})
	return s.checkFreelist()
}

// reopenForWriting reopens the database in read-write mode, and writes a manifest if its last transaction has none.
func (db *DB) reopenForWriting(noFreelistSync bool) error {
	if err := db.bolt.Close(); err != nil {
		return err
	}
	if err := Settle(db.path); err != nil {
		return err
	}
	if err := db.openBolt(bbolt.Options{NoFreelistSync: noFreelistSync}); err != nil {
		return err
	}
	m, err := db.newestMeta()
	if err != nil {
		return err
	}
	st := *db.states.Load().durable
	if st.protected && st.txid == m.txid {
		return nil
	}
	st.txid, st.protected = m.txid, false // bbolt commits when it has to add a free list
	db.states.Store(&states{durable: &st})
	return db.Update(func(*Tx) error { return nil })
}

// Get returns a copy of a value in a small bucket, or nil. It does no I/O.
func (db *DB) Get(bucket string, key []byte) []byte {
	return bytes.Clone(db.states.Load().durable.small[bucket][string(key)])
}

// Summary returns the last durable summary of the large bucket, which the caller must not change. It is empty if none was
// stored since another program wrote to the file. It does no I/O.
func (db *DB) Summary() []byte { return db.states.Load().durable.summary }

// Close releases the file and its lock.
func (db *DB) Close() error {
	var err error
	if db.bolt != nil {
		err = db.bolt.Close()
	}
	return errors.Join(err, db.file.Close())
}

// Settle makes the visible state of the database at path durable. It does nothing if the file does not exist.
//
// bbolt syncs a transaction's pages, and then writes and syncs one of two meta pages. If that last sync failed, the
// transaction is in the page cache but not on disk, and the next one would overwrite pages that the durable meta page
// still needs. Settle therefore rewrites both meta pages. It also syncs the directory, because the file's name may not
// be durable.
func Settle(path string) error {
	f, err := vfs.Classified(vfs.OS{}).OpenReadWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// Take bbolt's own lock. If another process holds it, opening the database reports the error later.
	lock, err := (vfs.OS{}).Lock(path)
	if errors.Is(err, vfs.ErrLocked) {
		return f.Close()
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	size, err := f.Size()
	if err == nil {
		err = vfs.Rewrite(f, 0, min(size, 2*int64(os.Getpagesize())))
	}
	if err := errors.Join(err, f.Close(), lock.Close()); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(path))
}
