// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package damage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// EvidenceDir is the directory of a store that keeps corrupt files.
const EvidenceDir = "corrupt"

// reserve is the free space that evidence must leave for the log's next segment.
const reserve = 64 << 20

// ErrNoSpace means that the disk cannot hold both the corrupt files and their replacement.
var ErrNoSpace = errors.New("the disk has too little free space to keep the corrupt data")

// MaxEvidence is the number of directories of evidence at which repairs stop. Without a limit, a disk that corrupts
// whatever is written to it would fill up with evidence.
const MaxEvidence = 16

// ErrRecurring means that a store has MaxEvidence directories of evidence.
var ErrRecurring = errors.New("the disk keeps corrupting files")

// CheckRecurring returns ErrRecurring if a store must not keep more evidence.
func CheckRecurring(store string) error {
	if n := len(ListEvidence(store)); n >= MaxEvidence {
		return fmt.Errorf("%w: %s has the files of %d earlier repairs", ErrRecurring, filepath.Join(store, EvidenceDir), n)
	}
	return nil
}

// Space is the size of a disk in bytes. The zero value means that it is unknown.
type Space struct{ Total, Free int64 }

// Fits returns ErrNoSpace unless the disk of a store has space for more bytes.
func (s Space) Fits(bytes int64, store string) error {
	if need := bytes + min(reserve, s.Total/16); s.Total > 0 && s.Free < need {
		return fmt.Errorf("%w: %d MB are free, and the repair needs %d. Enlarge the disk, or delete files such as those in %s",
			ErrNoSpace, s.Free>>20, need>>20, filepath.Join(store, EvidenceDir))
	}
	return nil
}

// Stamp formats the time at which evidence was found, for the names of its directories.
func Stamp(at time.Time) string { return at.UTC().Format("20060102T150405.000Z") }

// Evidence is the directory for the files of one incident. Its methods create it.
type Evidence string

// EvidenceOf returns the directory for what was found in a partition at a time.
func EvidenceOf(store, partition string, at time.Time) Evidence {
	return Evidence(filepath.Join(store, EvidenceDir, Stamp(at)+"-"+partition))
}

// ListEvidence returns the directories of evidence in a store, the oldest first.
func ListEvidence(store string) (dirs []string) {
	entries, _ := os.ReadDir(filepath.Join(store, EvidenceDir)) // it usually does not exist
	for _, e := range entries {
		dirs = append(dirs, filepath.Join(store, EvidenceDir, e.Name()))
	}
	return dirs
}

// PathFor creates the directory, and returns the name that path gets in it.
func (e Evidence) PathFor(path string) (string, error) {
	return filepath.Join(string(e), filepath.Base(path)), vfs.OS{}.MkdirAll(string(e))
}

// Move durably moves a file or directory of the same disk into the directory.
func (e Evidence) Move(path string) error {
	to, err := e.PathFor(path)
	if err == nil {
		err = os.Rename(path, to)
	}
	if err != nil {
		return err
	}
	return errors.Join(vfs.OS{}.SyncDir(string(e)), vfs.OS{}.SyncDir(filepath.Dir(path)))
}

// Keep durably preserves a file that stays in use. A log segment is linked, because it is only appended to and then
// deleted. Other files are copied if fits accepts their size. A file that is missing needs nothing.
func (e Evidence) Keep(path string, fits func(bytes int64) error) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil
	}
	if err != nil {
		return err
	}
	to, err := e.PathFor(path)
	if err != nil {
		return err
	}
	if _, err := os.Stat(to); err != nil && (filepath.Ext(path) != ".wal" || os.Link(path, to) != nil) {
		if err := fits(info.Size()); err != nil {
			return err
		}
		if err := copyFile(path, to); err != nil {
			return fmt.Errorf("copying %s to %s: %w", path, to, err)
		}
	}
	return vfs.OS{}.SyncDir(string(e))
}

// copyFile copies a file as it is on the disk, because the page cache may hide the corruption.
func copyFile(from, to string) error {
	in, err := vfs.OSUncached(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it was only read
	size, err := in.Size()
	if err != nil {
		return err
	}
	partial := to + ".partial"
	out, err := os.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(pacedWriter{out, vfs.NewPacer(out)}, io.NewSectionReader(in, 0, size), make([]byte, 256<<10))
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return errors.Join(err, os.Remove(partial))
	}
	return os.Rename(partial, to)
}

// pacedWriter keeps a large copy from delaying the syncs of the log.
type pacedWriter struct {
	file  *os.File
	pacer *vfs.Pacer
}

func (w pacedWriter) Write(b []byte) (int, error) {
	n, err := w.file.Write(b)
	w.pacer.Wrote(n)
	return n, err
}
