// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A journalSearch finds and reads the fence and the journals of a stopped log. It continues after damage, and changes nothing.
type journalSearch struct {
	fs  vfs.FS
	dir string // of the log

	record logRecord
	fenced *fence // nil if it is lost
	runs   []run
	files  []vfs.File
	// damage lists the reasons why operations may be missing.
	damage []error
}

// note records damage, and returns any other error.
func (s *journalSearch) note(err error) error {
	if !errors.Is(err, vfs.ErrCorrupt) {
		return err
	}
	s.damage = append(s.damage, err)
	return nil
}

// load reads the armed journals. It searches the given side directories before the recorded ones.
func (s *journalSearch) load(sides []string) error {
	path := filepath.Join(s.dir, recordName)
	b, err := readFile(s.fs.Open, path)
	if err == nil {
		s.record, err = decodeLogRecord(path, b)
	}
	if err != nil {
		if err := s.note(vfs.RequiredError(path, err)); err != nil {
			return err
		}
		return s.loadUnrecorded(sides)
	}
	if len(s.record.Armed) == 0 {
		return nil
	}
	if err := s.note(s.readFence(s.record.Log)); err != nil {
		return err
	}
	for _, side := range s.record.Armed {
		want := s.record.Journals[side]
		found, err := s.loadJournal(append(slices.Clone(sides), side), func(h journalHeader) bool {
			return h.Log == s.record.Log && (want == "" || h.Journal == want)
		})
		if err != nil {
			return err
		}
		if !found {
			s.damage = append(s.damage, vfs.Corrupt(side, "%w: the journal of this log is not there", ErrSideMissing))
		}
	}
	return nil
}

// loadUnrecorded recognizes the journal of a log without a record by the fence, whose checksum depends on the log's ID.
func (s *journalSearch) loadUnrecorded(sides []string) error {
	found, err := s.loadJournal(sides, func(h journalHeader) bool {
		if s.fenced == nil && s.readFence(h.Log) == nil {
			s.record.Log = h.Log
		}
		return s.fenced != nil && h.Log == s.record.Log
	})
	if !found {
		s.damage = append(s.damage, vfs.Corrupt(s.dir, "without %s, it is unknown whether %w", recordName, ErrSideMissing))
	}
	return err
}

func (s *journalSearch) readFence(log string) error {
	file, fenced, err := openFence(readOnlyFS{s.fs}, s.dir, logSum(log), false)
	if err != nil {
		return err
	}
	s.fenced = &fenced
	return file.Close()
}

// loadJournal reads the first journal in the side directories whose header matches. Names prove nothing: a repair renames a
// journal's directory, a later log renames its files, and the store's ID may be lost.
func (s *journalSearch) loadJournal(sides []string, matches func(journalHeader) bool) (found bool, _ error) {
	var failure error // it matters only if it may have hidden the journal
	list := func(dir string, kind fs.FileMode) (paths []string) {
		entries, err := os.ReadDir(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			failure = cmp.Or(failure, vfs.ReadError(dir, err))
		}
		for _, e := range entries {
			if e.Type() == kind {
				paths = append(paths, filepath.Join(dir, e.Name()))
			}
		}
		return paths
	}
	for _, side := range sides {
		for _, store := range list(sideDir(side, "", ""), fs.ModeDir) {
			for _, dir := range list(store, fs.ModeDir) {
				paths, err := s.filesOfJournal(list(dir, 0), matches)
				if len(paths) > 0 {
					return true, s.readJournal(dir, paths)
				}
				failure = cmp.Or(failure, err)
			}
		}
	}
	return false, s.note(failure)
}

// filesOfJournal selects a journal's files from those of a directory. If one file in use matches, so do the others, even
// without a header: a record of another log never passes its checksum.
func (s *journalSearch) filesOfJournal(paths []string, matches func(journalHeader) bool) ([]string, error) {
	notInUse := func(path string) bool { return !strings.HasSuffix(path, journalSuffix) }
	var renamed []string
	for _, path := range paths {
		header, err := s.header(path)
		switch {
		case errors.Is(err, vfs.ErrCorrupt):
		case err != nil:
			return nil, err
		case !matches(header):
		case notInUse(path):
			renamed = append(renamed, path)
		default:
			return slices.DeleteFunc(paths, notInUse), nil
		}
	}
	return renamed, nil
}

func (s *journalSearch) header(path string) (journalHeader, error) {
	file, err := s.fs.Open(path)
	if err != nil {
		return journalHeader{}, err
	}
	defer func() { _ = file.Close() }() // it was only read
	return readHeader(file, path)
}

func (s *journalSearch) readJournal(dir string, paths []string) error {
	if err := checkUnlocked(filepath.Join(dir, journalLockName)); err != nil {
		return err
	}
	j := &journal{fs: s.fs, dir: dir}
	var size int64
	for _, path := range paths {
		f := &journalFile{path: path}
		_, _ = fmt.Sscanf(filepath.Base(path), "%d", &f.num) // a renamed file has no number
		if err := s.note(s.readFile(f)); err != nil {
			return err
		}
		j.files = append(j.files, f)
		size = max(size, f.size)
	}
	if j.files[0].num == 0 {
		return s.note(vfs.Corrupt(dir, "the journal was abandoned, so nothing shows whether it is complete"))
	}
	listed, err := j.checkInventory(true)
	if err != nil || len(listed.Sizes) > 0 {
		return s.note(err)
	}
	if len(j.files) < initialFiles || slices.ContainsFunc(j.files, func(f *journalFile) bool { return f.size < size }) {
		return s.note(vfs.Corrupt(dir, "a file of the journal is missing or truncated"))
	}
	return nil
}

// readFile adds the run of a file, even if it then reports damage.
func (s *journalSearch) readFile(f *journalFile) error {
	file, err := s.fs.Open(f.path)
	if err != nil {
		return err
	}
	s.files = append(s.files, file)
	disk := &remains.LossyReader{File: file}
	f.file = lossyFile{File: file, disk: disk}
	r, err := readRun(f, logSum(s.record.Log))
	if err != nil {
		return inFile(f.path, err)
	}
	s.runs = append(s.runs, r)
	if r.bytes > 0 && s.fenced != nil && r.epoch < s.fenced.epoch {
		return nil // the rest of the file is not needed either
	}
	var next [recordHeader]byte
	_, _ = disk.ReadAt(next[:], f.used) // the file may end here
	switch {
	case disk.Lost(f.used, f.used+recordHeader):
		return vfs.Corrupt(f.path, "at byte %d: %w", f.used, vfs.ErrUnreadable)
	case r.continuedBy(next):
		return vfs.Corrupt(f.path, "the record at byte %d is damaged, or a crash interrupted its write", f.used)
	}
	return nil
}

// close closes the files of the journals.
func (s *journalSearch) close() (err error) {
	for _, f := range s.files {
		err = errors.Join(err, f.Close())
	}
	return err
}

// readOnlyFS opens for reading what a running log also writes.
type readOnlyFS struct{ vfs.FS }

func (r readOnlyFS) OpenReadWrite(name string) (vfs.File, error) { return r.Open(name) }

type lossyFile struct {
	vfs.File
	disk *remains.LossyReader
}

func (f lossyFile) ReadAt(b []byte, off int64) (int, error) { return f.disk.ReadAt(b, off) }
