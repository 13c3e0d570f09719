// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"io"
)

// ReadAll returns the content of a small file, which it opens with a function such as FS.Open.
func ReadAll(open func(name string) (File, error), name string) ([]byte, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	var data []byte
	if err == nil {
		data, err = io.ReadAll(io.NewSectionReader(f, 0, size))
	}
	return data, errors.Join(err, f.Close())
}

// OSUncached is OpenUncached for a file of the operating system.
func OSUncached(name string) (File, error) { return OpenUncached(OS{}, name) }
