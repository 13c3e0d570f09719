// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// ReadOnly is a log that is open for reading. It has FirstIndex, LastIndex, GetLog and Close.
type ReadOnly struct{ *reader }

// Inspect opens raft.db in dir for reading, and does not change it. The caller must ensure that no engine opens it.
func Inspect(dir string) (*ReadOnly, error) {
	r, err := openReader(filepath.Join(dir, FileName), boltfile.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	return &ReadOnly{r}, nil
}

// Scan verifies every entry. damage describes the first one that is corrupt. torn is always 0.
func (r *ReadOnly) Scan() (damage []error, torn int64, err error) {
	err = r.db.View(func(v *boltfile.ReadTx) error {
		return r.walk(v, 0, math.MaxUint64, func(index, term uint64, value []byte) error {
			_, err := r.verify(v, index, term, value)
			return err
		})
	})
	if errors.Is(err, vfs.ErrCorrupt) {
		return []error{err}, 0, nil
	}
	return nil, 0, err
}

// OpenReadOnly opens the existing raft.db in dir for reading. Only FirstIndex, LastIndex, GetLog and Close may be
// called on the result. The caller must ensure that no engine opens the file.
//
// Deprecated: It verifies no checksums and can crash on a damaged file. Use Inspect.
func OpenReadOnly(dir string) (*raftboltdb.BoltStore, error) {
	path := filepath.Join(dir, FileName)
	b, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: boltfile.LockTimeout}})
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	return b, nil
}
