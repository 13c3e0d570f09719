// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package atomicfile atomically replaces small files: the records of the agent and the local platform, and the files
// that the agent writes for other processes. After a crash at any point, a file has either its old or its new content.
// Once a write has returned, the new content is durable.
//
// Records are readable only by their owner. The temporary file path.new exists during a write and may remain after a
// crash. The next write replaces it.
package atomicfile

import (
	"encoding/json"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// WriteJSON replaces the file at path with the JSON encoding of v. A path must not be written concurrently.
func WriteJSON(path string, v any) error { return write(vfs.OS{}, path, v) }

func write(fsys vfs.FS, path string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	if err := vfs.WriteFileAtomic(fsys, path, append(b, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
