// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lineage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// FileName is the file in a partition's directory that holds the Record:
//
//	{"format": "holdfast-lineage", "version": 1, "record": {…}, "crc32": N}
//
// The checksum covers the bytes of "record". The file is replaced atomically.
const FileName = "lineage.json"

const (
	fileFormat  = "holdfast-lineage"
	fileVersion = 1
)

// A Record is what a server stores about its lineage.
type Record struct {
	ID ID `json:"id,omitzero"`
	// Nonce is this server's contribution to a bootstrap that is in progress.
	Nonce Nonce `json:"nonce,omitempty"`
	// Recovery describes the last entry of ID.Recoveries.
	Recovery Recovery `json:"recovery,omitzero"`
	// Superseded is set once the server has seen a recovery that excludes it.
	Superseded bool `json:"superseded,omitempty"`
}

type envelope struct {
	Format  string          `json:"format"`
	Version int             `json:"version"`
	Record  json.RawMessage `json:"record"`
	CRC32   uint32          `json:"crc32"`
}

func (e *envelope) intact() bool { return e.CRC32 == crc32.ChecksumIEEE(e.Record) }

// Load reads the record in dir. Without a file it returns the zero Record.
func Load(dir string) (Record, error) {
	r, err := load(vfs.OS{}.Open, dir, decode)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, nil
	}
	return r, err
}

// LoadExisting is like Load, for a log that exists in the store with the given identity. Every release that records a level
// in the identity has saved the lineage before, so a missing file is then a vfs.CorruptError.
func LoadExisting(dir string, id store.Identity) (Record, error) {
	if id.Level == 0 {
		return Load(dir)
	}
	return load(vfs.OS{}.Open, dir, decode)
}

// Scrub verifies the record of a running server, from the disk rather than the page cache.
func Scrub(dir string) error {
	_, err := load(vfs.OSUncached, dir, decodeExactly)
	return err
}

func load(open func(string) (vfs.File, error), dir string, decode func([]byte) (Record, error)) (Record, error) {
	path := filepath.Join(dir, FileName)
	data, err := vfs.ReadAll(open, path)
	if err != nil {
		return Record{}, vfs.RequiredError(path, err)
	}
	r, err := decode(data)
	if errors.Is(err, errCorrupt) {
		return Record{}, &vfs.CorruptError{Path: path, Err: err}
	}
	if err != nil {
		return Record{}, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// Save durably replaces the record in dir.
func Save(dir string, r Record) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	data, err := encode(body)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(dir, FileName), data)
}

// encode returns the file for a record's JSON.
func encode(body []byte) ([]byte, error) {
	data, err := json.Marshal(envelope{fileFormat, fileVersion, body, crc32.ChecksumIEEE(body)})
	return append(data, '\n'), err
}

var (
	errCorrupt = errors.New("it does not match its format or checksum")
	errVersion = errors.New("a newer version of Holdfast wrote the file: upgrade this server")
)

func decode(data []byte) (r Record, err error) {
	var e envelope
	switch {
	case json.Unmarshal(data, &e) != nil || e.Format != fileFormat:
		return Record{}, errCorrupt
	case vfs.IsNewer(int64(e.Version), fileVersion, e.intact()):
		return Record{}, errVersion
	case e.Version != fileVersion || !e.intact() || json.Unmarshal(e.Record, &r) != nil:
		return Record{}, errCorrupt
	}
	return r, nil
}

// decodeExactly also detects damage to the bytes that the checksum does not cover. Another version counts as damage, because
// this process has read or written the file before.
func decodeExactly(data []byte) (Record, error) {
	var e envelope
	if json.Unmarshal(data, &e) != nil {
		return Record{}, errCorrupt
	}
	if want, err := encode(e.Record); err != nil || !bytes.Equal(data, want) {
		return Record{}, errCorrupt
	}
	return decode(data)
}
