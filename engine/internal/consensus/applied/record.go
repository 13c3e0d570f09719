// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The file is overwritten in place, and any earlier content remains true. Within a term only its first sector changes.
// Numbers are little-endian, and bytes after the outline are ignored:
//
//	0         7         8         12      13     21
//	┌─────────┬─────────┬─────────┬───────┬──────┬─────────┐
//	│ HFAPPLD │ version │ CRC-32C │ spans │ term │ outline │
//	└─────────┴─────────┴─────────┴───────┴──────┴─────────┘
//
// The checksum covers the server ID and the fields after the checksum, so the file of an earlier log is not used.
const (
	fileName = "applied"
	prefix   = "HFAPPLD\x01"

	checksumAt = len(prefix)
	spansAt    = checksumAt + 4
	termAt     = spansAt + 1
	outlineAt  = termAt + 8
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	// ErrUnread is returned if the file could not be read for a reason that says nothing about it, such as a lack of descriptors.
	ErrUnread = errors.New("cannot read which entries this server has applied")

	errRecord = errors.New("it is damaged, or was written by another version or for another server ID")
)

// A record is the outline of the applied entries, and a term by which they were committed.
type record struct {
	log  Outline
	term uint64
}

// A File is where a server saves what it has applied.
type File struct {
	Dir    string // of the partition
	Server string // its ID
}

func (f File) path() string { return filepath.Join(f.Dir, fileName) }

func (f File) checksum(body []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(f.Server), castagnoli), castagnoli, body)
}

func (f File) encode(r record) []byte {
	body := binary.LittleEndian.AppendUint64([]byte{byte(len(r.log))}, r.term)
	body = r.log.appendTo(body)
	return append(binary.LittleEndian.AppendUint32([]byte(prefix), f.checksum(body)), body...)
}

func (f File) decode(b []byte) (record, error) {
	if len(b) < outlineAt || !bytes.HasPrefix(b, []byte(prefix)) {
		return record{}, errRecord
	}
	end := outlineAt + int(b[spansAt])*spanBytes
	if len(b) < end || binary.LittleEndian.Uint32(b[checksumAt:]) != f.checksum(b[spansAt:end]) {
		return record{}, errRecord
	}
	return record{log: decodeOutline(b[outlineAt:end]), term: binary.LittleEndian.Uint64(b[termAt:])}, nil
}

// read returns an empty record if the file does not exist.
func (f File) read() (record, error) {
	b, err := vfs.ReadAll(vfs.OS{}.Open, f.path())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return record{}, nil
	case errors.Is(err, vfs.ErrCorrupt):
		return record{}, err
	case err != nil:
		return record{}, fmt.Errorf("%w: %w", ErrUnread, err)
	}
	r, err := f.decode(b)
	if err != nil {
		return record{}, fmt.Errorf("ignoring %s: %w", f.path(), err)
	}
	return r, nil
}

// write saves a record, durably if sync is set.
func (f File) write(r record, sync bool) error {
	file, err := vfs.OS{}.OpenReadWrite(f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return vfs.WriteFileAtomic(vfs.OS{}, f.path(), f.encode(r))
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(f.encode(r), 0)
	if err == nil && sync {
		err = file.SyncData()
	}
	return errors.Join(err, file.Close())
}
