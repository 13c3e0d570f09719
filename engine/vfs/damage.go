// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"io/fs"
)

// ErrUnreadable is the cause of a CorruptError for a file that the disk or the file system failed to read. Unlike a wrong
// checksum, the failure may be temporary, so a caller that can afford to wait may retry.
var ErrUnreadable = errors.New("the disk cannot read it")

// ReadError classifies an error of opening, listing or reading path. A failure of the disk or the file system becomes a
// CorruptError that matches ErrUnreadable. Any other error is returned unchanged: a lack of descriptors, memory or
// permissions, a closed file or a cancellation says nothing about the file, and must not cause a repair.
func ReadError(path string, err error) error {
	if err == nil || errors.Is(err, ErrCorrupt) {
		return err
	}
	for _, failure := range diskFailures {
		if errors.Is(err, failure) {
			return Corrupt(path, "%w: %w", ErrUnreadable, err)
		}
	}
	return err
}

// RequiredError is ReadError for a file that must exist. The CorruptError for a missing file matches fs.ErrNotExist.
func RequiredError(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrCorrupt) {
		return Corrupt(path, "the file is missing: %w", fs.ErrNotExist)
	}
	return ReadError(path, err)
}

// IsNewer reports whether a later release wrote a file whose checksum does not cover its version field. intact states
// whether the checksum matches by the rules of the supported version.
//
// Every later version of such a format must include the version in its checksum. An unknown version next to a checksum
// that still matches is therefore a damaged version field.
func IsNewer(version, supported int64, intact bool) bool {
	return version > supported && !intact
}

// Classified returns a view of fsys that applies ReadError whenever it opens, lists or reads. Errors of writes are
// unchanged.
func Classified(fsys FS) FS {
	if _, ok := fsys.(classifiedFS); ok {
		return fsys
	}
	return classifiedFS{fsys}
}

type classifiedFS struct{ FS }

func (c classifiedFS) Create(name string) (File, error) {
	f, err := c.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return classifiedFile{f, name}, nil
}

func (c classifiedFS) Open(name string) (File, error) { return openClassified(c.FS.Open, name) }

func (c classifiedFS) OpenReadWrite(name string) (File, error) {
	return openClassified(c.FS.OpenReadWrite, name)
}

func (c classifiedFS) OpenUncached(name string) (File, error) {
	return openClassified(func(name string) (File, error) { return OpenUncached(c.FS, name) }, name)
}

func (c classifiedFS) List(dir string) ([]string, error) {
	names, err := c.FS.List(dir)
	return names, ReadError(dir, err)
}

func openClassified(open func(name string) (File, error), name string) (File, error) {
	f, err := open(name)
	if err != nil {
		return nil, ReadError(name, err)
	}
	return classifiedFile{f, name}, nil
}

// A classifiedFile reports damage under the name with which it was opened.
type classifiedFile struct {
	File
	name string
}

func (f classifiedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	return n, ReadError(f.name, err)
}

func (f classifiedFile) Size() (int64, error) {
	size, err := f.File.Size()
	return size, ReadError(f.name, err)
}

func (f classifiedFile) Truncate(size int64) error { return Truncate(f.File, size) }
