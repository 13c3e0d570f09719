// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"encoding/binary"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
)

// protectStep is how many bytes of entries get their checksums in one commit. It bounds memory and the file's growth.
const protectStep = 16 << 20

// protect adds checksums to the entries that raft-boltdb wrote. The summary is stored last, so the next Open resumes
// after a crash. An entry that does not decode gets no checksum, and stays unreadable.
func (r *reader) protect() error {
	var from []byte
	for len(r.db.Summary()) == 0 {
		err := r.db.Update(func(tx *boltfile.Tx) error {
			var pairs []boltfile.Pair
			size, done := 0, true
			err := tx.Before().Walk(from, nil, func(key, value []byte) error {
				if size >= protectStep {
					from, done = key, false
					return boltfile.SkipRest
				}
				if _, sealed := unseal(key, value); sealed || len(key) != keyLen {
					return nil
				}
				if _, err := decode(value, binary.BigEndian.Uint64(key)); err == nil {
					pairs = append(pairs, boltfile.Pair{Key: key, Value: seal(key, slices.Clip(value))})
					size += len(value)
				}
				return nil
			})
			if err != nil {
				return err
			}
			if done {
				tx.SetSummary(r.found.encode())
			}
			return tx.Put(pairs)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
