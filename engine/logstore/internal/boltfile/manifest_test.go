// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// TestLaterVersionIsNotCorrupt checks that a rollback does not make a server set an intact log aside.
func TestLaterVersionIsNotCorrupt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	later := Layout{Small: []string{"small", "added"}}
	if err := Create(path, path+".new", later); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		b := append([]byte{manifestVersion + 1}, make([]byte, manifestHeadLen)...)
		return tx.Bucket([]byte(manifestBucket)).Put([]byte(manifestKey), binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	_, err = Open(path, Options{Layout: Layout{Small: later.Small[:1]}})
	if err == nil || errors.Is(err, vfs.ErrCorrupt) || !strings.Contains(err.Error(), "run the newer version") {
		t.Errorf("opening: %v", err)
	}
}
