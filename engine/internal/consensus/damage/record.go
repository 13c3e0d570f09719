// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package damage

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// RecordFile marks a partition whose directory must be set aside. It moves with that directory, which completes the step
// atomically and documents the evidence. Only its existence matters:
//
//	{"version": 1, "path": "…", "error": "…", "found_at": "…"}
const RecordFile = "corrupt.json"

type record struct {
	Version int       `json:"version"`
	Path    string    `json:"path"`
	Error   string    `json:"error"`
	FoundAt time.Time `json:"found_at"`
}

// Condemn durably records that the partition in dir must be set aside because of a finding.
func Condemn(dir string, f Finding) error {
	data, err := json.MarshalIndent(record{1, f.Err.Path, f.Err.Err.Error(), f.FoundAt}, "", "  ")
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(dir, RecordFile), append(data, '\n'))
}

// Condemned returns the vfs.CorruptError that Condemn has recorded in dir, or nil.
func Condemned(dir string) error {
	path := filepath.Join(dir, RecordFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return &vfs.CorruptError{Path: path, Err: err}
	}
	return &vfs.CorruptError{Path: r.Path, Err: errors.New(r.Error)}
}
