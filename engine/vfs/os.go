// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/private"
)

// OS is the operating system's file system.
type OS struct{}

var _ FS = OS{}

const (
	fileMode = 0o600
	dirMode  = 0o700
)

// Create implements FS.
func (OS) Create(name string) (File, error) {
	if err := iohook.Before(iohook.Call{Op: iohook.Create, Path: name}); err != nil {
		return nil, err
	}
	return open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

// OpenReadWrite implements FS.
func (OS) OpenReadWrite(name string) (File, error) {
	if err := iohook.Before(iohook.Call{Op: iohook.Reopen, Path: name}); err != nil {
		return nil, err
	}
	return open(name, os.O_RDWR)
}

// Open implements FS.
func (OS) Open(name string) (File, error) { return open(name, os.O_RDONLY) }

func open(name string, flag int) (File, error) {
	f, err := openFile(name, flag)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Rename implements FS. It also moves files and directories to another directory of the same disk.
func (OS) Rename(oldname, newname string) error {
	if err := iohook.Before(iohook.Call{Op: iohook.Rename, Path: oldname, To: newname}); err != nil {
		return err
	}
	return rename(oldname, newname)
}

// Remove implements FS.
func (OS) Remove(name string) error {
	if err := iohook.Before(iohook.Call{Op: iohook.Remove, Path: name}); err != nil {
		return err
	}
	return os.Remove(name)
}

// RemoveAll removes a file, or a directory with everything in it. It does nothing if the name does not exist.
func (OS) RemoveAll(name string) error {
	if _, err := os.Lstat(name); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := iohook.Before(iohook.Call{Op: iohook.Remove, Path: name}); err != nil {
		return err
	}
	return os.RemoveAll(name)
}

// Link gives a file a second name on the same disk. That name is durable only after SyncDir.
func (OS) Link(oldname, newname string) error {
	if err := iohook.Before(iohook.Call{Op: iohook.Create, Path: newname}); err != nil {
		return err
	}
	return os.Link(oldname, newname)
}

// Overwrite opens a file for writing and empties it, or creates it if it does not exist.
func (fsys OS) Overwrite(name string) (File, error) {
	f, err := fsys.OpenReadWrite(name)
	if errors.Is(err, os.ErrNotExist) {
		return fsys.Create(name)
	}
	if err != nil {
		return nil, err
	}
	if err := Truncate(f, 0); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// ReadFile returns the content of a small file. Unlike ReadAll, it does not report a failed read as corruption.
func (fsys OS) ReadFile(name string) ([]byte, error) { return readAll(fsys.Open, name) }

// List implements FS.
func (OS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// SyncDir implements FS.
func (OS) SyncDir(dir string) error {
	if err := iohook.Before(iohook.Call{Op: iohook.Sync, Path: dir}); err != nil {
		return err
	}
	return syncDir(dir)
}

// MkdirAll implements FS.
func (fsys OS) MkdirAll(dir string) error {
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	if parent := filepath.Dir(dir); parent != dir { // otherwise it is a drive that does not exist
		if err := fsys.MkdirAll(parent); err != nil {
			return err
		}
	}
	return fsys.Mkdir(dir)
}

// Mkdir durably creates a directory with mode 0700, unless it already exists. Its parent must exist. If the parent's
// sync fails, Mkdir removes the directory again, so that callers can assume that an existing directory is durable.
func (fsys OS) Mkdir(dir string) error {
	if err := os.Mkdir(dir, dirMode); err != nil {
		// Anything but a directory stays an error.
		if info, serr := os.Stat(dir); serr != nil || !info.IsDir() {
			return err
		}
		return nil
	}
	if err := private.Restrict(dir); err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	if err := fsys.SyncDir(filepath.Dir(dir)); err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	return nil
}

type osFile struct{ *os.File }

var _ Truncater = osFile{}

func (f osFile) before(op iohook.Op, off, size int64) error {
	return iohook.Before(iohook.Call{Op: op, Path: f.Name(), File: f.File, Off: off, Len: size})
}

func (f osFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.before(iohook.Read, off, int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f osFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.before(iohook.Write, off, int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f osFile) Truncate(size int64) error {
	if err := f.before(iohook.Truncate, size, 0); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
