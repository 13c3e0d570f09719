// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A rootFS represents a machine's disks as a temporary directory. A clone has the same paths but separate files, so
// that late writes of a killed process never reach its successor.
type rootFS struct {
	root  string
	power *sync.RWMutex // held exclusively while the machine is cloned
	os    vfs.OS
}

func newRootFS(t testing.TB, power *sync.RWMutex) *rootFS {
	return &rootFS{root: t.TempDir(), power: power}
}

// clone copies all files in their current state, which simulates a kill. Tests that need to lose unsynced data use
// vfstest.Mem instead.
func (f *rootFS) clone(t testing.TB) *rootFS {
	t.Helper()
	to := newRootFS(t, f.power)
	if err := os.CopyFS(to.root, os.DirFS(f.root)); err != nil {
		t.Fatal(err)
	}
	return to
}

func (f *rootFS) at(name string) string { return filepath.Join(f.root, name) }

// change runs one modification of the disks, excluding a concurrent clone.
func (f *rootFS) change(do func() error) error {
	f.power.RLock()
	defer f.power.RUnlock()
	return do()
}

func (f *rootFS) Create(name string) (file vfs.File, err error) {
	err = f.change(func() error { file, err = f.os.Create(f.at(name)); return err })
	return rootFile{file, f}, err
}

func (f *rootFS) OpenReadWrite(name string) (vfs.File, error) {
	file, err := f.os.OpenReadWrite(f.at(name))
	return rootFile{file, f}, err
}

func (f *rootFS) Rename(from, to string) error {
	return f.change(func() error { return f.os.Rename(f.at(from), f.at(to)) })
}

func (f *rootFS) Remove(name string) error {
	return f.change(func() error { return f.os.Remove(f.at(name)) })
}

func (f *rootFS) Open(name string) (vfs.File, error)  { return f.os.Open(f.at(name)) }
func (f *rootFS) List(dir string) ([]string, error)   { return f.os.List(f.at(dir)) }
func (f *rootFS) SyncDir(dir string) error            { return f.os.SyncDir(f.at(dir)) }
func (f *rootFS) MkdirAll(dir string) error           { return f.os.MkdirAll(f.at(dir)) }
func (f *rootFS) Lock(name string) (io.Closer, error) { return f.os.Lock(f.at(name)) }

type rootFile struct {
	vfs.File
	fs *rootFS
}

func (f rootFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.fs.change(func() error { n, err = f.File.WriteAt(p, off); return err })
	return n, err
}
