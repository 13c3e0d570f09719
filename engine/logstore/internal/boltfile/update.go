// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"bytes"
	"maps"
	"runtime/debug"

	"go.etcd.io/bbolt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

// A Tx is a write transaction.
type Tx struct {
	before ReadTx
	bolt   *bbolt.Tx
	layout Layout
	next   *state
}

// Update runs change and commits it atomically, with two syncs. It refuses to build on damaged pages.
func (db *DB) Update(change func(*Tx) error) error {
	db.write.Lock()
	defer db.write.Unlock()
	if db.failed == nil {
		db.failed = db.updateLocked(change)
	}
	return db.failed
}

func (db *DB) updateLocked(change func(*Tx) error) error {
	st := db.states.Load().durable
	m, err := db.newestMeta()
	if err != nil {
		return err
	}
	if m.txid != st.txid {
		return db.lostCommit(m.txid, st.txid)
	}
	s := &snapshot{source: db.source, meta: m}
	large, err := db.recheck(s, st)
	if err != nil {
		return err
	}
	if _, _, _, err := s.freelistHeader(); err != nil {
		return err
	}
	if err := iohook.Before(iohook.Call{Op: iohook.Write, Path: db.path}); err != nil {
		return err
	}
	next := &state{small: maps.Clone(st.small), summary: st.summary, protected: true}
	return db.contain(func() error {
		tx, err := db.bolt.Begin(true)
		if err != nil {
			return err
		}
		defer tx.Rollback() //nolint:errcheck // it fails after a commit
		if err := change(&Tx{before: ReadTx{s, large, st.summary}, bolt: tx, layout: db.layout, next: next}); err != nil {
			return err
		}
		if err := putManifest(tx, next); err != nil {
			return err
		}
		db.states.Store(&states{durable: st, committing: next})
		if err := tx.Commit(); err != nil {
			return err
		}
		db.states.Store(&states{durable: next})
		return nil
	})
}

func putManifest(tx *bbolt.Tx, st *state) error {
	st.txid = uint64(tx.ID()) // bbolt converts it from an unsigned number
	b, err := tx.CreateBucketIfNotExists([]byte(manifestBucket))
	if err != nil {
		return err
	}
	return b.Put([]byte(manifestKey), st.manifest())
}

// contain reports a panic or memory fault in bbolt as corruption. It covers damage that occurs after a page was checked.
func (db *DB) contain(call func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = db.corrupt("bbolt cannot process it: %v", r)
		}
	}()
	return call()
}

// Set stores values in a small bucket. A nil value deletes its key.
func (tx *Tx) Set(bucket string, values map[string][]byte) error {
	b := tx.bolt.Bucket([]byte(bucket))
	content := maps.Clone(tx.next.small[bucket])
	tx.next.small[bucket] = content
	for key, value := range values {
		var err error
		if value == nil {
			delete(content, key)
			err = b.Delete([]byte(key))
		} else {
			content[key] = bytes.Clone(value)
			err = b.Put([]byte(key), content[key])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Before returns the large bucket as it was before the transaction.
func (tx *Tx) Before() *ReadTx { return &tx.before }

// SetSummary replaces the summary of the large bucket.
func (tx *Tx) SetSummary(summary []byte) { tx.next.summary = summary }

// A Pair is a key and its value.
type Pair struct{ Key, Value []byte }

// Put stores pairs in the large bucket, in their order.
func (tx *Tx) Put(pairs []Pair) error {
	if len(pairs) == 0 {
		return nil
	}
	from, to := pairs[0].Key, pairs[0].Key
	for _, p := range pairs {
		if bytes.Compare(p.Key, from) < 0 {
			from = p.Key
		} else if bytes.Compare(p.Key, to) > 0 {
			to = p.Key
		}
	}
	if err := tx.before.Walk(from, to, func(_, _ []byte) error { return nil }); err != nil {
		return err
	}
	b := tx.bolt.Bucket([]byte(tx.layout.Large))
	for _, p := range pairs {
		if err := b.Put(p.Key, p.Value); err != nil {
			return err
		}
	}
	return nil
}

// DeleteRange deletes the keys in [from, to] that the large bucket had before the transaction.
func (tx *Tx) DeleteRange(from, to []byte) error {
	b := tx.bolt.Bucket([]byte(tx.layout.Large))
	visit := func(key, _ []byte) error { return b.Delete(key) }
	return walk{snapshot: tx.before.snapshot, from: from, to: to, siblings: true, visit: visit}.bucket(tx.before.large)
}
