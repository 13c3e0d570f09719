// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/boltstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// OpenRemains opens whatever can still be read of the log in dir, a partition's directory. Unlike OpenSalvage it changes no
// file, and needs neither the term nor the vote. Damage is part of the result, and not an error. It returns ErrLocked while an
// engine has the log open, and no engine can open it until Close.
func OpenRemains(dir string) (remains.Log, error) {
	held, err := lockShared(dir)
	if err != nil {
		return remains.Log{}, err
	}
	log, err := openBackendRemains(dir)
	if errors.Is(err, vfs.ErrCorrupt) {
		log, err = remains.Lost(err), nil
	}
	if held == nil {
		return log, err
	}
	if err != nil {
		return remains.Log{}, errors.Join(err, held.Close())
	}
	log.Entries = lockedEntries{Entries: log.Entries, lock: held}
	return log, nil
}

func openBackendRemains(dir string) (remains.Log, error) {
	backend, _, err := Detect(dir)
	var damaged string // a file that Detect fails on also shows the backend
	if corrupt, ok := errors.AsType[*vfs.CorruptError](err); ok {
		damaged = filepath.Base(corrupt.Path)
	}
	switch {
	case backend == BoltDB, damaged == boltstore.FileName:
		return boltstore.OpenRemains(dir)
	case backend == WAL, damaged == walstore.MetaFileName:
		return walstore.OpenRemains(filepath.Join(dir, walstore.DirName))
	case err != nil:
		return remains.Log{}, err
	}
	return remains.Log{}, vfs.Corrupt(dir, "its log, %s or %s, is missing or empty", walstore.DirName, boltstore.FileName)
}

type lockedEntries struct {
	remains.Entries
	lock *os.File
}

func (e lockedEntries) Close() error { return errors.Join(e.Entries.Close(), e.lock.Close()) }
