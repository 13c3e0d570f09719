// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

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
