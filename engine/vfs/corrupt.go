// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"fmt"
)

// ErrCorrupt matches every CorruptError.
var ErrCorrupt = errors.New("corrupt file")

// ErrChecksum is the cause of a CorruptError for a log entry that is present, but does not match its checksum. Its text
// continues a sentence.
var ErrChecksum = errors.New("fails its checksum")

// A CorruptError reports that a file does not contain what was durably written to it: a checksum does not match, or
// a part of the file is missing. It is not returned for an incomplete write that was never acknowledged, for a format of
// a later version, or for an I/O error.
type CorruptError struct {
	Path string
	Err  error // what is wrong, and where in the file
}

// Corrupt returns a CorruptError for the file at path. The format may wrap errors with %w.
func Corrupt(path, format string, args ...any) error {
	return &CorruptError{Path: path, Err: fmt.Errorf(format, args...)}
}

func (e *CorruptError) Error() string { return fmt.Sprintf("%s is corrupt: %v", e.Path, e.Err) }

// Unwrap returns ErrCorrupt and the cause.
func (e *CorruptError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }
