// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package world

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// Files stores the disks of one project as sparse files.
type Files struct{ dir string }

// Files creates a directory for a project's disks. Each project needs its own, because disk IDs are unique only within
// a project.
func (w *World) Files() (Files, error) {
	dir, err := os.MkdirTemp(w.Dir, "project-")
	return Files{dir}, err
}

// Path returns the path of a disk's file.
func (f Files) Path(d emulator.Disk) string {
	return filepath.Join(f.dir, "disk-"+strconv.FormatUint(d.ID, 10))
}

// AuxPath returns the path of an auxiliary file in the project's directory.
func (f Files) AuxPath(name string) string { return filepath.Join(f.dir, name) }

// Create creates a blank disk.
func (f Files) Create(d emulator.Disk) error {
	file, err := os.OpenFile(f.Path(d), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(file.Truncate(d.SizeGB<<30), file.Close())
}

// Scratch returns the file of a machine's n-th local SSD, creating a blank one if it does not exist.
func (f Files) Scratch(m emulator.Machine, n int, a emulator.Attachment) (string, error) {
	path := filepath.Join(f.dir, fmt.Sprintf("ssd-%d-%d", m.ID, n))
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return "", err
	}
	return path, errors.Join(file.Truncate(a.Disk.SizeGB<<30), file.Close())
}

// Discard deletes the contents of a machine's local SSDs.
func (f Files) Discard(m emulator.Machine) error {
	all, err := filepath.Glob(filepath.Join(f.dir, fmt.Sprintf("ssd-%d-*", m.ID)))
	for _, path := range all {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

// Grow extends a disk's file to d.SizeGB.
func (f Files) Grow(d emulator.Disk) error { return os.Truncate(f.Path(d), d.SizeGB<<30) }

// Delete removes a disk's file or directory.
func (f Files) Delete(d emulator.Disk) error { return os.RemoveAll(f.Path(d)) }

// Close removes all disks of the project.
func (f Files) Close() error { return os.RemoveAll(f.dir) }
