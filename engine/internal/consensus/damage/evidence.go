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
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// EvidenceDir is the directory of a store that keeps corrupt files.
const EvidenceDir = "corrupt"

// ErrNoSpace means that a repair, or a copy of a corrupt file, does not fit on the disk.
var ErrNoSpace = errors.New("the disk has too little free space")

// MaxEvidence is the number of directories of evidence at which repairs stop, so that they do not hide a disk that
// corrupts whatever is written to it. A directory stays, and counts, when its files are deleted or could not be kept.
const MaxEvidence = 16

// ErrRecurring means that a store has MaxEvidence directories of evidence.
var ErrRecurring = errors.New("the disk keeps corrupting files")

// CheckRecurring returns ErrRecurring if a store must not keep more evidence, and another error if that is unknown.
func CheckRecurring(store string) error {
	dirs, err := ListEvidence(store)
	if err != nil {
		return fmt.Errorf("counting the earlier repairs: %w", err)
	}
	if n := len(dirs); n >= MaxEvidence {
		return fmt.Errorf("%w: %s records %d earlier repairs", ErrRecurring, filepath.Join(store, EvidenceDir), n)
	}
	return nil
}

const stampLayout = "20060102T150405.000Z"

// Stamp formats the time at which evidence was found, for the names of its directories.
func Stamp(at time.Time) string { return at.UTC().Format(stampLayout) }

// Evidence is the directory for the files of one incident. Its methods create it.
type Evidence string

// EvidenceOf returns the directory for what was found in a partition at a time.
func EvidenceOf(store, partition string, at time.Time) Evidence {
	return Evidence(filepath.Join(store, EvidenceDir, Stamp(at)+"-"+partition))
}

// sideDir marks an incident on the side disk. As a directory, it remains when the files are deleted.
const sideDir = "side-disk"

// Record creates the directory, and notes which disk has the damaged file at path.
func (e Evidence) Record(path string) error {
	store := filepath.Dir(filepath.Dir(string(e)))
	name, err := filepath.Rel(store, path)
	if err == nil && filepath.IsLocal(name) {
		return vfs.OS{}.MkdirAll(string(e))
	}
	return vfs.OS{}.MkdirAll(filepath.Join(string(e), sideDir))
}

// OnSide reports whether Record has noted the side disk.
func (e Evidence) OnSide() bool {
	_, err := os.Stat(filepath.Join(string(e), sideDir))
	return err == nil
}

// ListEvidence returns the directories of evidence in a store, the oldest first.
func ListEvidence(store string) (dirs []string, err error) {
	entries, err := os.ReadDir(filepath.Join(store, EvidenceDir))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	for _, e := range entries {
		dirs = append(dirs, filepath.Join(store, EvidenceDir, e.Name()))
	}
	return dirs, err
}

// PathFor creates the directory, and returns the name that path gets in it.
func (e Evidence) PathFor(path string) (string, error) {
	return filepath.Join(string(e), filepath.Base(path)), vfs.OS{}.MkdirAll(string(e))
}

// Move durably moves a file or directory of the same disk into the directory.
func (e Evidence) Move(path string) error {
	to, err := e.PathFor(path)
	if err == nil {
		err = vfs.OS{}.Rename(path, to)
	}
	if err != nil {
		return err
	}
	return errors.Join(vfs.OS{}.SyncDir(string(e)), vfs.OS{}.SyncDir(filepath.Dir(path)))
}

// Keep durably preserves a file that stays in use. A log segment is linked, because it is only appended to and then
// deleted. Other files are copied if they have at most room bytes. A missing file leaves only the directory.
//
// An error must not stop a repair.
func (e Evidence) Keep(path string, room int64) error {
	to, err := e.PathFor(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := os.Stat(to); err != nil && (filepath.Ext(path) != ".wal" || (vfs.OS{}).Link(path, to) != nil) {
		if info.Size() > room {
			return fmt.Errorf("%w for a copy of %s", ErrNoSpace, path)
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
	out, err := vfs.OS{}.Overwrite(partial)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(vfs.PacedWriter(out), io.NewSectionReader(in, 0, size), make([]byte, 256<<10))
	if err := errors.Join(err, out.SyncData(), out.Close()); err != nil {
		return errors.Join(err, vfs.OS{}.Remove(partial))
	}
	return vfs.OS{}.Rename(partial, to)
}
