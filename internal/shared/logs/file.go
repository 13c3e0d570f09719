// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// An openFile is what a fileOutput needs of its file.
type openFile interface {
	io.WriterAt
	io.Closer
	Size() (int64, error)
}

// fileOutput writes one group's file and rotates it when it is full.
type fileOutput struct {
	fsys vfs.FS
	File
	name string // without directory and extension

	file    openFile // nil while closed
	size    int64
	written time.Time // when the file was last changed
	again   bool      // reopen the path before the next write
	last    time.Time // the timestamp in the name of the last rotated file
	buffer  []byte    // reused between writes
}

func newFileOutput(fsys vfs.FS, f File) *fileOutput {
	return &fileOutput{fsys: fsys, File: f, name: strings.TrimSuffix(filepath.Base(f.path()), ending)}
}

const (
	ending = ".log"
	// rotatedFormat is the timestamp in the names of rotated files. The names sort in order of rotation.
	rotatedFormat = "20060102T150405.000000Z"
)

// open implements output. It appends to an existing file.
func (o *fileOutput) open(context.Context) error {
	if o.file != nil {
		return nil
	}
	if err := o.fsys.MkdirAll(o.Dir); err != nil {
		return fmt.Errorf("create the log directory: %w", err)
	}
	f, err := o.openPath()
	if err != nil {
		return fmt.Errorf("open the log: %w", err)
	}
	size, err := f.Size()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	o.file, o.size, o.written = f, size, time.Now()
	if s, ok := f.(interface{ Stat() (fs.FileInfo, error) }); ok {
		if info, err := s.Stat(); err == nil {
			o.written = info.ModTime()
		}
	}
	return nil
}

func (o *fileOutput) openPath() (openFile, error) {
	if _, native := o.fsys.(vfs.OS); native && o.consul != nil {
		return openAppended(o.path(), o.Permissions)
	}
	f, err := o.fsys.OpenReadWrite(o.path())
	if errors.Is(err, fs.ErrNotExist) {
		return o.create()
	}
	return f, err
}

// rotates reports whether the open file may be rotated.
func (o *fileOutput) rotates() bool {
	f, appended := o.file.(appendedFile)
	return !appended || f.regular
}

func (o *fileOutput) create() (vfs.File, error) {
	f, err := o.fsys.Create(o.path())
	if err != nil {
		return nil, err
	}
	// vfs creates files with mode 0600, which suits most groups.
	if c, ok := f.(interface{ Chmod(os.FileMode) error }); ok && o.Permissions != 0o600 {
		if err := c.Chmod(o.Permissions); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
}

// write implements output.
func (o *fileOutput) write(ctx context.Context, batch []record) (int, error) {
	if o.again {
		o.again = false
		if err := o.close(); err != nil {
			return 0, err
		}
	}
	if err := o.open(ctx); err != nil {
		return 0, err
	}
	// If another process truncated the file, writing at the old offset would leave a hole.
	if size, err := o.file.Size(); err == nil && size < o.size {
		o.size = size
	}
	now := time.Now()
	if o.consul != nil && o.rotates() && o.size > 0 && o.consul.due(o.written, now) {
		if err := o.rotate(ctx); err != nil {
			return 0, err
		}
	}
	defer func() { o.written = now }()
	done, n := 0, 0
	o.buffer = o.buffer[:0]
	put := func() error {
		if _, err := o.file.WriteAt(o.buffer, o.size); err != nil {
			return err // the next attempt writes at the same offset
		}
		o.size += int64(len(o.buffer))
		o.buffer = o.buffer[:0]
		done += n
		n = 0
		return nil
	}
	for _, r := range batch {
		full := o.size + int64(len(o.buffer))
		if o.MaxFileSize > 0 && o.rotates() && full > 0 && full+int64(len(r.line)) > o.MaxFileSize {
			if err := put(); err != nil {
				return done, err
			}
			if err := o.rotate(ctx); err != nil {
				return done, err
			}
		}
		o.buffer = append(o.buffer, r.line...)
		n++
	}
	err := put()
	return done, err
}

// rotate renames the current file and starts a new one.
func (o *fileOutput) rotate(ctx context.Context) error {
	if err := o.close(); err != nil {
		return err
	}
	files, err := o.rotatedFiles()
	if err != nil {
		return err
	}
	// The timestamp must be later than all others, even if the clock was set back.
	at := time.Now().UTC().Truncate(time.Microsecond)
	if len(files) > 0 {
		last, _ := o.rotationTime(files[len(files)-1])
		o.last = later(o.last, last)
	}
	o.last = later(at, o.last.Add(time.Microsecond))
	aside := o.rotatedName(o.last)
	if err := o.fsys.Rename(o.path(), filepath.Join(o.Dir, aside)); err != nil {
		return fmt.Errorf("rotate the log: %w", err)
	}
	if err := o.open(ctx); err != nil {
		return err
	}
	return o.prune(append(files, aside))
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// rotatedFiles lists the group's rotated files, oldest first.
func (o *fileOutput) rotatedFiles() ([]string, error) {
	names, err := o.fsys.List(o.Dir) // sorted
	return slices.DeleteFunc(names, func(name string) bool {
		_, ok := o.rotationTime(name)
		return !ok
	}), err
}

func (o *fileOutput) rotatedName(at time.Time) string {
	if o.consul != nil {
		return o.consul.rotatedName(at)
	}
	return o.name + "." + at.Format(rotatedFormat) + ending
}

// rotationTime returns the timestamp in name, and whether name is a rotated file of this group.
func (o *fileOutput) rotationTime(name string) (time.Time, bool) {
	if o.consul != nil {
		return o.consul.rotationTime(name)
	}
	stem, ok := strings.CutSuffix(name, ending)
	stem, mine := strings.CutPrefix(stem, o.name+".")
	at, err := time.Parse(rotatedFormat, stem)
	return at, ok && mine && err == nil
}

// prune removes the oldest of the rotated files while there are too many.
func (o *fileOutput) prune(files []string) error {
	n, err := o.excess(files)
	if err != nil {
		return err
	}
	for _, name := range files[:n] {
		if err := o.fsys.Remove(filepath.Join(o.Dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an old log: %w", err)
		}
	}
	return nil
}

// excess returns how many of the oldest rotated files exceed the limit.
func (o *fileOutput) excess(files []string) (int, error) {
	if o.consul != nil {
		return o.consul.excess(len(files)), nil
	}
	if o.MaxGroupSize == 0 {
		return 0, nil
	}
	total := o.MaxFileSize // reserve space for the new file
	for i, name := range slices.Backward(files) {
		size, err := o.sizeOf(name)
		if err != nil {
			return 0, err
		}
		total += size
		if total > o.MaxGroupSize {
			return i + 1, nil
		}
	}
	return 0, nil
}

func (o *fileOutput) sizeOf(name string) (int64, error) {
	f, err := o.fsys.Open(filepath.Join(o.Dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}

// reopen implements output: the next write opens the path again.
func (o *fileOutput) reopen() { o.again = true }

// close implements output.
func (o *fileOutput) close() error {
	if o.file == nil {
		return nil
	}
	err := o.file.Close()
	o.file = nil
	return err
}
