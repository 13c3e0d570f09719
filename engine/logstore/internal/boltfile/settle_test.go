// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"
)

// TestSettle checks that Settle rewrites a database without changing its contents, and does not create a missing one.
// It must not touch an open database, because it could write back stale data.
func TestSettle(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.db")
	if err := Settle(path); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Fatal("Settle created a database")
	}
	open := func() *bbolt.DB {
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	db := open()
	if err := db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("b"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	long := time.Unix(1e9, 0)
	writes := func() bool {
		if err := os.Chtimes(path, long, long); err != nil {
			t.Fatal(err)
		}
		if err := Settle(path); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return !info.ModTime().Equal(long)
	}
	if writes() {
		t.Error("it wrote to a database that is open")
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if !writes() {
		t.Error("it did not write")
	}
	db = open()
	if err := db.View(func(tx *bbolt.Tx) error {
		if tx.Bucket([]byte("b")) == nil {
			t.Error("the bucket is gone")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}
