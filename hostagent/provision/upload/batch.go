// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package upload

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A batch is files that become durable together, because a sync for each would take far longer than their transfer.
type batch struct {
	dir    *os.File
	copier copier
	has    map[string]bool
}

// store adds the files to the inbox that fill has added to a batch, even if it then fails.
func (in Inbox) store(fill func(*batch) error) error {
	dir, err := os.MkdirTemp(string(in), incomingPrefix)
	if err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }() // read only
	b := &batch{dir: d, copier: newCopier(), has: map[string]bool{}}
	failure := fill(b)
	if len(b.has) == 0 {
		return errors.Join(failure, os.RemoveAll(dir))
	}
	if err := syncFileSystem(d); err != nil {
		return errors.Join(failure, err, os.RemoveAll(dir))
	}
	name := receivedPrefix + strings.TrimPrefix(filepath.Base(dir), incomingPrefix)
	return errors.Join(failure, os.Rename(dir, filepath.Join(string(in), name)), vfs.OS{}.SyncDir(string(in)))
}

func syncFileSystem(f *os.File) error {
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync the file system of %s: %w", f.Name(), err)
	}
	return nil
}

func (b *batch) addStream(ctx context.Context, m Manifest, r io.Reader) error {
	for {
		var i uint32
		err := binary.Read(r, binary.BigEndian, &i)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the upload: %w", err)
		case int64(i) >= int64(len(m)) || m[i].Kind != File:
			return fmt.Errorf("entry %d of the upload is not a file", i)
		}
		if err := b.add(ctx, m[i], r); err != nil {
			return err
		}
	}
}

// addFrom adds a file from the destination, if that has it.
func (b *batch) addFrom(ctx context.Context, t *tree, e Entry) error {
	_, has, err := t.holds(ctx, e)
	if err != nil || !has {
		return err
	}
	f, err := t.open(e.Name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	return b.add(ctx, e, f)
}

// add reads the content of a file from r, and keeps it only if it matches its entry. The batch's directory is private, so the
// file can have the mode that it will most likely need.
func (b *batch) add(ctx context.Context, e Entry, r io.Reader) error {
	fd, err := unix.Openat(int(b.dir.Fd()), e.Content, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, uint32(e.Mode|0o600))
	if err != nil {
		return &fs.PathError{Op: "create a file in", Path: b.dir.Name(), Err: err}
	}
	f := os.NewFile(uintptr(fd), b.dir.Name()+"/"+e.Content)
	sum, err := b.copier.sum(ctx, &writeback{file: f}, r, e.Size)
	if err == nil && sum != e.Content {
		err = &problem.Cause{What: fmt.Sprintf("the file %q of the upload is refused", e.Name), Why: "it has changed since it was hashed", Next: "Plan again, and apply the new plan."}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	b.has[e.Content] = true
	return nil
}

// A writeback makes the disk write a large file while the rest arrives, so that the final sync is short.
type writeback struct {
	file             *os.File
	written, started int64
}

const writebackSize = 8 << 20

// Write implements io.Writer.
func (w *writeback) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	w.written += int64(n)
	if w.written-w.started >= writebackSize {
		_ = unix.SyncFileRange(int(w.file.Fd()), w.started, w.written-w.started, unix.SYNC_FILE_RANGE_WRITE) // the final sync reports a failure
		w.started = w.written
	}
	return n, err
}
