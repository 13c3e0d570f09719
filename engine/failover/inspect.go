// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Settled reports whether a read of the entry would be served by the primary. It returns false while the entry is only
// in memory or in the journal, and while the primary is closed. Callers use it to verify what is on the primary's disk.
// It does no I/O.
func (l *Log) Settled(index uint64) bool {
	l.mu.Lock()
	below := l.mu.view.empty() || index < l.mu.view.base
	l.mu.Unlock()
	if !below || !l.primaryM.TryRLock() {
		return false
	}
	defer l.primaryM.RUnlock()
	return l.primary != nil
}

// Armed returns the side directories that may hold operations which the log in dir lacks. The list is empty after a
// clean stop, and if the log never used failover. Armed changes nothing. It is meant for tools that inspect a stopped
// log, and returns vfs.ErrLocked while the log is open.
func Armed(dir string) ([]string, error) {
	if err := checkUnlocked(filepath.Join(dir, lockName)); err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, recordName)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		return nil, err
	}
	rec, err := readRecord(vfs.OS{}, dir)
	return rec.Armed, err
}

// checkUnlocked returns vfs.ErrLocked if the lock file at path is held. It does not create the file.
func checkUnlocked(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) // released when the file is closed
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = fmt.Errorf("%s: %w", path, vfs.ErrLocked)
	}
	return errors.Join(err, f.Close())
}
