// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// keepRemains copies a torn batch to a file next to its segment, for a person to inspect. It keeps an existing copy, which
// may be from before an interrupted removal.
func (f *files) keepRemains(file vfs.File, path string, start, end int64) error {
	name := fmt.Sprintf("%s.dropped-%d", path, start)
	if old, err := f.fs.Open(name); !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return err
		}
		return old.Close()
	}
	b := make([]byte, min(end-start, maxRemains))
	if n, err := file.ReadAt(b, start); n == 0 {
		return err
	}
	return vfs.WriteFileAtomic(f.fs, name, b)
}

// maxRemains bounds the copy of a torn batch.
const maxRemains = 16 << 20
