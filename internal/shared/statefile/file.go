// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package statefile loads and saves the small, versioned JSON files in which the programs keep their state.
//
// A file is replaced atomically: after a crash it has either its old or its new content, and a save that has returned is
// durable. Only its owner can read it. The temporary file NAME.new may remain after a crash, and the next save replaces it.
//
// A load has four outcomes: the content, no file, an unusable content ([IsUnusable]), and a failed read. A failed read says
// nothing about the file, so a caller must neither treat it as missing nor replace it. The errors say what is wrong, and
// callers add the next step.
package statefile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

var (
	// ErrMalformed is returned for a content that cannot be decoded or does not match its checksum.
	ErrMalformed = errors.New("cannot be decoded")
	// ErrVersion is returned for a content whose version this binary does not support.
	ErrVersion = errors.New("has an unsupported version")
)

// IsUnusable reports whether an error means that a file was read, but that its content cannot be used.
func IsUnusable(err error) bool { return errors.Is(err, ErrMalformed) || errors.Is(err, ErrVersion) }

// A File describes a state file whose content is a T. Its encoding and its version are part of the stored format.
type File[T any] struct {
	// Name is the name of the file in its directory. Encode and Decode do not need it.
	Name     string
	Encoding Encoding
	// Version is the only version that is read and written. VersionOf returns the field that holds it.
	Version   int
	VersionOf func(*T) *int
	// CreatesDir makes Save create the directory. It must be false if a missing directory can mean that a disk is not mounted.
	CreatesDir bool
}

// Path returns the path of the file in a directory.
func (f File[T]) Path(dir string) string { return filepath.Join(dir, f.Name) }

// Load reads the file in a directory. found is false, without an error, only if the file does not exist. Every error names
// the file, and comes with the zero value.
func (f File[T]) Load(dir string) (v T, found bool, err error) {
	data, err := vfs.OS{}.ReadFile(f.Path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return v, false, nil
	}
	if err != nil {
		return v, false, err
	}
	v, err = f.Decode(data)
	if err != nil {
		return v, false, fmt.Errorf("%s %w", f.Path(dir), err)
	}
	return v, true, nil
}

// Save durably replaces the file in a directory. The caller must serialize calls for the same directory.
func (f File[T]) Save(dir string, v T) error {
	data, err := f.Encode(v)
	if err == nil && f.CreatesDir {
		err = vfs.OS{}.MkdirAll(dir)
	}
	if err == nil {
		err = vfs.WriteFileAtomic(vfs.OS{}, f.Path(dir), data)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", f.Path(dir), err)
	}
	return nil
}

// Encode returns the stored form of v with the file's version, for a caller that does its own I/O.
func (f File[T]) Encode(v T) ([]byte, error) {
	*f.VersionOf(&v) = f.Version
	return f.Encoding.marshal(v)
}

// Decode is the inverse of Encode. Its error matches ErrMalformed or ErrVersion, and continues a sentence that starts with the
// name of the file.
func (f File[T]) Decode(data []byte) (T, error) {
	var v, zero T
	if err := unmarshal(data, &v); err != nil {
		return zero, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if version := *f.VersionOf(&v); version != f.Version {
		return zero, fmt.Errorf("%w: it has version %d, but this binary supports %d", ErrVersion, version, f.Version)
	}
	return v, nil
}
