// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// WriteFileAtomic durably replaces a file's content through a temporary file. After a crash, the file has either the
// old or the new content. The caller must serialize calls for the same name.
func WriteFileAtomic(fsys FS, name string, data []byte) error {
	temp := name + ".new"
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.SyncData(); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(name))
}

// Truncate truncates a file. It returns errors.ErrUnsupported if f is not a Truncater.
func Truncate(f File, size int64) error {
	t, ok := f.(Truncater)
	if !ok {
		return errors.ErrUnsupported
	}
	return t.Truncate(size)
}

// FillZero writes zeros up to size and makes them durable, so that no later
// write below size has to allocate a block or commit metadata.
func FillZero(f File, size int64) error {
	if err := WriteZeros(f, 0, size); err != nil {
		return err
	}
	return f.SyncData()
}

// zeros is never written to.
var zeros [1 << 20]byte

// folioBytes is the size of each write of zeros to an operating system file. Linux may cache one write as a single
// folio, and then visits every block of that folio whenever a few bytes in it are written or synced.
const folioBytes = 16 << 10

// WriteZeros fills [from, to) with zeros, in preparation for small overwrites. It does not sync.
func WriteZeros(f File, from, to int64) error {
	piece := int64(len(zeros))
	if c, ok := f.(classifiedFile); ok {
		f = c.File
	}
	if _, cached := f.(osFile); cached {
		piece = folioBytes
	}
	for at := from; at < to; at += piece {
		if _, err := f.WriteAt(zeros[:min(piece, to-at)], at); err != nil {
			return err
		}
	}
	return nil
}

// Rewrite reads [from, to) of a file, writes it back and syncs it. After a failed sync, Linux keeps the affected pages
// readable, but no later sync writes them to disk. Data whose write was not acknowledged must therefore be rewritten
// before anything relies on it.
func Rewrite(f File, from, to int64) error {
	buf := make([]byte, min(to-from, 1<<20))
	for at := from; at < to; at += int64(len(buf)) {
		part := buf[:min(int64(len(buf)), to-at)]
		if _, err := f.ReadAt(part, at); err != nil {
			return err
		}
		if _, err := f.WriteAt(part, at); err != nil {
			return err
		}
	}
	return f.SyncData()
}

const (
	// paceStep is the number of dirty bytes that triggers a writeback.
	paceStep = 2 << 20
	// pacePause is the longest pause after a writeback.
	pacePause = 100 * time.Millisecond
)

// A Pacer writes a large file back to the disk incrementally. With a single sync at the end, every log sync on the same
// disk would wait for hundreds of megabytes.
type Pacer struct {
	file     *os.File
	at, sent int64 // bytes written, and bytes written back
}

// NewPacer returns a Pacer for a file that is written from the start, possibly through another descriptor. The caller
// remains responsible for closing f.
func NewPacer(f *os.File) *Pacer { return &Pacer{file: f} }

// Wrote must be called after each write of n bytes. Every paceStep bytes, it waits for writeback, and then pauses for
// as long again (up to pacePause) to leave the disk to other writers.
func (p *Pacer) Wrote(n int) {
	if p.at += int64(n); p.at-p.sent < paceStep {
		return
	}
	begun := time.Now()
	writeOut(p.file, p.sent, p.at-p.sent) // errors surface in the next sync
	p.sent = p.at
	time.Sleep(min(time.Since(begun), pacePause))
}

// Sent returns the number of bytes that were written back.
func (p *Pacer) Sent() int64 { return p.sent }

// PacedWriter returns a writer that fills f from the start. For a file of OS, it uses a Pacer.
func PacedWriter(f File) io.Writer {
	w := io.NewOffsetWriter(f, 0)
	if file, ok := f.(osFile); ok {
		return pacedWriter{w, NewPacer(file.File)}
	}
	return w
}

type pacedWriter struct {
	to    io.Writer
	pacer *Pacer
}

func (w pacedWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	w.pacer.Wrote(n)
	return n, err
}
