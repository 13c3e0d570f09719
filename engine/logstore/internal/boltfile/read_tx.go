// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"errors"
	"io"
	"io/fs"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A ReadTx is the large bucket as one transaction left it.
type ReadTx struct {
	*snapshot
	large   []byte
	summary []byte
}

// Summary returns the summary that belongs to the transaction. See DB.Summary.
func (v *ReadTx) Summary() []byte { return v.summary }

// Walk visits the keys in [from, to]. A nil bound is open.
func (v *ReadTx) Walk(from, to []byte, visit Visitor) error {
	return walk{snapshot: v.snapshot, from: from, to: to, visit: visit}.bucket(v.large)
}

// View calls read with the latest transaction. It does not wait for a commit's syncs.
func (db *DB) View(read func(*ReadTx) error) error {
	return db.pinned(db.file, func(s *snapshot, st *state) error {
		buckets, err := s.buckets()
		if err != nil {
			return err
		}
		return read(&ReadTx{snapshot: s, large: buckets[db.layout.Large], summary: st.summary})
	})
}

// pinned calls read within a read transaction of bbolt, whose only purpose is to keep commits from reusing its pages.
func (db *DB) pinned(r io.ReaderAt, read func(*snapshot, *state) error) error {
	if err := db.checkAnyMeta(); err != nil {
		return err
	}
	for {
		known := db.states.Load()
		tx, err := db.bolt.Begin(false)
		if err != nil {
			return err
		}
		// bbolt converts them from unsigned numbers
		m := meta{pageSize: db.pageSize, txid: uint64(tx.ID()), pages: uint64(tx.Size() / db.pageSize), root: uint64(tx.Cursor().Bucket().RootPage())}
		for _, st := range []*state{known.durable, known.committing} {
			if st != nil && st.txid == m.txid {
				defer tx.Rollback() //nolint:errcheck // it wrote nothing
				return read(&snapshot{source: source{db.path, r}, meta: m}, st)
			}
		}
		if err := tx.Rollback(); err != nil {
			return err
		}
		if db.states.Load() == known {
			return db.lostCommit(m.txid, known.durable.txid)
		}
	}
}

func (db *DB) lostCommit(found, want uint64) error {
	return db.corrupt("its meta pages end with transaction %d, but %d was committed", found, want)
}

// checkAnyMeta checks that at least one meta page is valid. It must precede a read transaction, because bbolt otherwise
// panics while it holds its locks. One page may be invalid because a commit is writing it.
//
// It reads both pages, which bbolt then accesses through its mapping. A stalled disk thus blocks a system call instead of
// a page fault, which would stop the whole process at the next garbage collection.
func (db *DB) checkAnyMeta() error {
	check := func() error {
		_, first := db.meta(0)
		if errors.Is(first, vfs.ErrUnreadable) || (first != nil && !errors.Is(first, vfs.ErrCorrupt)) {
			return first // bbolt would fault on the page
		}
		_, err := db.meta(db.pageSize)
		if errors.Is(err, vfs.ErrCorrupt) {
			// The second page must still exist, or bbolt faults on it.
			if err = db.read(make([]byte, pageHeaderLen+metaLen), db.pageSize); err == nil {
				err = first
			}
		}
		return err
	}
	return db.confirm(check)
}

// confirm runs a check of the meta pages. If it finds damage, confirm repeats it with commits blocked, to rule out a
// concurrent write. The caller must not be in a read transaction, because a commit may wait for that.
func (db *DB) confirm(check func() error) error {
	if err := check(); !errors.Is(err, vfs.ErrCorrupt) {
		return err
	}
	db.write.Lock()
	defer db.write.Unlock()
	return check()
}

// Scrub verifies everything but the large bucket on the disk, and returns how many bytes it read.
func (db *DB) Scrub() (int, error) {
	return db.uncached(func(c *counter) error {
		var newer meta
		err := db.confirm(func() (err error) {
			durable := db.states.Load().durable.txid
			if newer, err = (source{db.path, c}).newestMeta(); err == nil && newer.txid < durable {
				return db.lostCommit(newer.txid, durable)
			}
			return err
		})
		if err != nil {
			return err
		}
		return db.pinned(c, func(s *snapshot, st *state) error {
			if _, err := db.recheck(s, st); err != nil || newer.txid != st.txid {
				return err // a later commit has just written a new free list
			}
			s.meta.freelist = newer.freelist
			return s.checkFreelist()
		})
	})
}

// ScrubView is like View, but bypasses the page cache, and returns the number of bytes read. The callback can get the
// running total from bytes.
func (db *DB) ScrubView(read func(v *ReadTx, bytes func() int) error) (int, error) {
	return db.uncached(func(c *counter) error {
		return db.pinned(c, func(s *snapshot, st *state) error {
			large, err := db.recheck(s, st)
			if err != nil {
				return err
			}
			return read(&ReadTx{snapshot: s, large: large, summary: st.summary}, func() int { return c.bytes })
		})
	})
}

func (db *DB) uncached(read func(*counter) error) (int, error) {
	file, err := vfs.OpenUncached(vfs.OS{}, db.path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, db.corrupt("it is missing")
	}
	if err != nil {
		return 0, vfs.ReadError(db.path, err)
	}
	defer file.Close() //nolint:errcheck // read only
	c := &counter{r: file}
	err = read(c)
	return c.bytes, err
}

// recheck verifies that the file still holds st, and returns the large bucket's description.
func (db *DB) recheck(s *snapshot, st *state) (large []byte, err error) {
	found, large, err := s.load(db.layout)
	if err == nil && st.protected && !found.protected {
		err = db.corrupt("the manifest of transaction %d is missing", st.txid)
	}
	return large, err
}

// counter counts the bytes that are read.
type counter struct {
	r     io.ReaderAt
	bytes int
}

func (c *counter) ReadAt(b []byte, off int64) (int, error) {
	c.bytes += len(b)
	return c.r.ReadAt(b, off)
}
