// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"io"
)

// An UncachedOpener is an FS that can bypass the page cache.
type UncachedOpener interface {
	// OpenUncached is like Open, but every ReadAt reads the disk and leaves the page cache as it is.
	OpenUncached(name string) (File, error)
}

// OpenUncached opens a file for verification: its reads show what the disk holds, even where the page cache has a good
// copy. Reads may have any offset and length. It is the same as Open unless fsys is an UncachedOpener.
func OpenUncached(fsys FS, name string) (File, error) {
	if u, ok := fsys.(UncachedOpener); ok {
		return u.OpenUncached(name)
	}
	return fsys.Open(name)
}

// ReadAll returns the content of a small file, which it opens with a function such as FS.Open. It applies ReadError.
func ReadAll(open func(name string) (File, error), name string) ([]byte, error) {
	return readAll(func(name string) (File, error) { return openClassified(open, name) }, name)
}

func readAll(open func(name string) (File, error), name string) ([]byte, error) {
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
