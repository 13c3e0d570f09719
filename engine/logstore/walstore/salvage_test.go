// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// TestSalvageIgnoresBatchesInData damages the frame of an entry whose data looks like the next batch, at every alignment.
// It fails without dropUnconfirmed.
func TestSalvageIgnoresBatchesInData(t *testing.T) {
	t.Parallel()
	var payload bytes.Buffer
	if err := new(wal.BinaryCodec).Encode(&raft.Log{Index: 2, Term: 1, Data: []byte("forged")}, &payload); err != nil {
		t.Fatal(err)
	}
	forged := append(appendFrameHeader(nil, frameEntry, uint32(payload.Len())), payload.Bytes()...)
	forged = append(forged, make([]byte, padding(int64(len(forged))))...)
	forged = appendFrameHeader(forged, frameCommit, crc32.Checksum(forged, castagnoli))

	dir := t.TempDir()
	o := Options{SegmentSizeMB: 1}
	s, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	for i, data := range [][]byte{slices.Repeat(append(forged, 'x'), frameHeaderLen), []byte("real"), []byte("real"), []byte("last")} {
		err = errors.Join(err, s.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: data}))
	}
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	paths, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
	content, err := os.ReadFile(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	content[fileHeaderLen] = 0
	if err := os.WriteFile(paths[0], content, 0o600); err != nil {
		t.Fatal(err)
	}

	salvage, err := OpenSalvage(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	var e raft.Log
	if salvage.GetLog(2, &e) == nil && string(e.Data) != "real" {
		t.Errorf("entry 2 is %q", e.Data)
	}
	if _, last, exact := salvage.Bounds(); !exact || last != 4 {
		t.Errorf("the log ends at %d, exactly: %v", last, exact)
	}
	// The forged batch makes the search pass over entry 3, which therefore has to be fetched too.
	if err := errors.Join(salvage.GetLog(4, &e), salvage.Close()); err != nil {
		t.Error(err)
	}
}
