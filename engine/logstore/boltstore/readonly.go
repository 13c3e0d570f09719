// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"errors"
	"math"
	"path/filepath"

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
