// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package iohook lets a test put a faulty disk under a real directory.
//
// A test can replace the vfs.FS of a log, but not the files of bbolt or of raft's snapshot store, and a disk fault must
// reach every file. Like a mount, a hook therefore belongs to a directory. vfs.OS reports its calls here, and so does code
// that writes through a library. A program installs no hook, and pays one atomic load per call.
package iohook

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// Op is a kind of call.
type Op string

// The kinds of call.
const (
	Create   Op = "create" // of a file or a directory
	Reopen   Op = "open"   // of an existing file, for writing
	Rename   Op = "rename"
	Remove   Op = "remove"
	Read     Op = "read"
	Write    Op = "write"
	Allocate Op = "fallocate"
	Truncate Op = "truncate" // to the length Off
	Sync     Op = "sync"
)

// A Call is about to be made.
type Call struct {
	Op Op
	// Path is the name that the file was opened with.
	Path string
	// To is the new name of a Rename.
	To string
	// File is nil for a call on a name, and for a call of a library.
	File     *os.File
	Off, Len int64
}

// A Hook may block a call, or fail it by returning an error. It must be safe for concurrent use.
type Hook func(Call) error

var (
	used  atomic.Bool
	hooks sync.Map // directory → Hook
)

// Install passes all calls under dir to hook, until remove is called.
func Install(dir string, hook Hook) (remove func()) {
	used.Store(true)
	hooks.Store(dir, hook)
	return func() { hooks.Delete(dir) }
}

// Before returns the error that a call must fail with, or nil if it may be made.
func Before(c Call) error {
	if !used.Load() {
		return nil
	}
	hook := find(c.Path)
	if hook == nil {
		return nil
	}
	if err := hook(c); err != nil {
		return &fs.PathError{Op: string(c.Op), Path: c.Path, Err: err}
	}
	return nil
}

func find(path string) Hook {
	for {
		found, _ := hooks.Load(path)
		if hook, ok := found.(Hook); ok {
			return hook
		}
		dir, _ := filepath.Split(path)
		if dir == "" {
			return nil
		}
		path = dir[:len(dir)-1]
	}
}
