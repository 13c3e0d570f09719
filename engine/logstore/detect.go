// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/boltstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Detect returns the backend of the log in dir, a partition's directory. found is false if dir is missing or empty, or
// if the creation of a log was interrupted before it could hold any data.
//
// It reads names, sizes and at most a few pages. It opens no database and takes no lock, so it is safe while an engine
// is running.
//
// The result depends on the files as follows:
//
//	raft.db                          wal/wal-meta.db  segments  result
//	absent or empty                  absent or empty  none      none
//	absent or empty                  present          any       wal
//	absent or empty                  absent or empty  some      ErrIncomplete
//	present                          absent or empty  none      boltdb
//	present                          present          any       ErrBothBackends, or the copy where a conversion was interrupted
//	present                          absent or empty  some      ErrIncomplete
//
// A file is empty if it has no bytes or only a few pages of zeros, as when another program created it and never wrote
// to it. The backends never leave such a file: both create their database under a temporary name and rename it when it
// is complete. A crash cannot leave segments without a database either, because the database is durable before the
// first segment is created.
func Detect(dir string) (b Backend, found bool, err error) {
	bolt, err := holdsData(filepath.Join(dir, boltstore.FileName))
	if err != nil {
		return "", false, err
	}
	walDir := filepath.Join(dir, walstore.DirName)
	wal, err := holdsData(filepath.Join(walDir, walstore.MetaFileName))
	if err != nil {
		return "", false, err
	}
	if !wal {
		segment, err := anySegment(walDir)
		if err != nil {
			return "", false, err
		}
		if segment != "" {
			return "", false, vfs.Corrupt(filepath.Join(walDir, walstore.MetaFileName),
				"%w: %s has log segments (%s) but no %s; restore the file. This server's vote is in %s: do not move it away while the server is a voter",
				ErrIncomplete, walDir, segment, walstore.MetaFileName, dir)
		}
	}
	switch {
	case bolt && wal:
		if r, found, err := readRecord(dir); err != nil || found { // Open completes the conversion
			return r.To, err == nil, err
		}
		return "", false, fmt.Errorf("%w: %s holds %s (boltdb) and %s (wal); find out which one the node used last (the engine logs it at each start) and move the other one away",
			ErrBothBackends, dir, boltstore.FileName, walstore.DirName)
	case bolt:
		return BoltDB, true, nil
	case wal:
		return WAL, true, nil
	}
	return "", false, nil
}

// checkNotEmptied rejects an empty database if the lock file shows that a log was open here before. The database was
// complete then, so it has been truncated or zeroed, and a new log would lose votes and entries.
func checkNotEmptied(dir string) error {
	if found, err := fileExists(filepath.Join(dir, lockName)); !found {
		return err
	}
	if _, found, err := Detect(dir); err != nil || found {
		return failedRead(err) // the caller runs Detect again under the lock, and reports what it finds
	}
	for _, path := range []string{filepath.Join(dir, boltstore.FileName), filepath.Join(dir, walstore.DirName, walstore.MetaFileName)} {
		switch found, err := fileExists(path); {
		case err != nil:
			return err
		case found:
			return vfs.Corrupt(path, "%w: it is empty, but a log was open here before", ErrIncomplete)
		}
	}
	return nil
}

// failedRead returns err if it is that of a call to the file system, and otherwise nil.
func failedRead(err error) error {
	if _, failed := errors.AsType[*fs.PathError](err); failed {
		return err
	}
	return nil
}

// fileExists returns an error if it cannot tell.
func fileExists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, vfs.ReadError(path, err)
}

// emptyLimit is the size above which a database is assumed to hold data. Both databases write nonzero bytes before they
// reach it.
const emptyLimit = 64 << 10

// holdsData reports whether a database file exists and is not empty.
func holdsData(path string) (bool, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, vfs.ReadError(path, err)
	}
	if !info.Mode().IsRegular() {
		return false, fmt.Errorf("%w: %s is not a regular file (%s)", ErrIncomplete, path, info.Mode().Type())
	}
	if info.Size() == 0 {
		return false, nil
	}
	if info.Size() > emptyLimit {
		return true, nil
	}
	content, err := vfs.ReadAll(vfs.OS{}.Open, path)
	if err != nil {
		return false, err
	}
	return strings.Trim(string(content), "\x00") != "", nil
}

// anySegment returns the name of a log segment in dir, or "" if dir has no segments.
func anySegment(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", vfs.ReadError(dir, err)
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".wal" {
			return e.Name(), nil
		}
	}
	return "", nil
}
