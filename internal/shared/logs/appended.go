// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"os"
	"syscall"
)

// An appendedFile is log_file on the operating system's file system. As in Consul, it may be a pipe or a device, or have other
// writers.
type appendedFile struct {
	*os.File

	// regular is false for a pipe, a device or a link, such as /dev/stdout, which must not be renamed.
	regular bool
}

// openAppended opens or creates a file. A pipe without a reader is an error, so that it does not count as a stalled disk.
func openAppended(path string, mode os.FileMode) (appendedFile, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, mode)
	if err != nil {
		return appendedFile{}, err
	}
	info, err := os.Lstat(path)
	return appendedFile{File: f, regular: err == nil && info.Mode().IsRegular()}, nil
}

// WriteAt writes at the end, wherever that is now.
func (f appendedFile) WriteAt(p []byte, _ int64) (int, error) { return f.Write(p) }

// Size returns the file's length in bytes.
func (f appendedFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
