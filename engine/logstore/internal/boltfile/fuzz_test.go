// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// FuzzPages checks that the parser reports any bytes as a database or as corrupt.
func FuzzPages(f *testing.F) {
	layout := Layout{Small: []string{"small"}, Large: "large"}
	walkAll := func(v *ReadTx) error { return v.Walk(nil, nil, func(_, _ []byte) error { return nil }) }
	path := filepath.Join(f.TempDir(), "db")
	if err := Create(path, path+".new", layout); err != nil {
		f.Fatal(err)
	}
	db, err := Open(path, Options{Layout: layout, Inspect: walkAll})
	if err != nil {
		f.Fatal(err)
	}
	err = db.Update(func(tx *Tx) error {
		var pairs []Pair
		for i := range byte(20) {
			pairs = append(pairs, Pair{[]byte{i}, bytes.Repeat([]byte{i}, 500)})
		}
		return errors.Join(tx.Put(pairs), tx.Set("small", map[string][]byte{"key": {1}}))
	})
	seed, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr, db.Close()); err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		s := &snapshot{source: source{"db", bytes.NewReader(b)}, used: map[uint64]struct{}{}}
		var large []byte
		var err error
		if s.meta, err = s.newestMeta(); err == nil {
			_, large, err = s.load(layout)
		}
		if err == nil {
			err = errors.Join(walkAll(&ReadTx{snapshot: s, large: large}), s.checkFreelist())
		}
		if err != nil && (!errors.Is(err, vfs.ErrCorrupt) || bytes.Equal(b, seed)) {
			t.Fatal(err)
		}
	})
}
