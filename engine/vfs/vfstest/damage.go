// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfstest

import (
	"bytes"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Files returns the paths of all files, sorted.
func (m *Mem) Files() (paths []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for path, d := range m.dirs {
		for name := range d.now {
			paths = append(paths, filepath.Join(path, name))
		}
	}
	slices.Sort(paths)
	return paths
}

// Damage replaces the content of a file with what change returns for a copy of it, as a faulty medium does. Open files
// read the new content, and it survives a power cut. change must not call m.
func (m *Mem) Damage(name string, change func(content []byte) []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, base, err := m.findLocked("damage", name)
	if err != nil {
		return err
	}
	n := d.now[base]
	if n == nil {
		return pathError("damage", name, syscall.ENOENT)
	}
	n.now = change(bytes.Clone(n.now))
	n.durable, n.changes = bytes.Clone(n.now), nil
	return nil
}

// RenameDir moves a directory with everything in it, atomically and durably. The new name must not exist.
func (m *Mem) RenameDir(oldname, newname string) error {
	oldname, newname = filepath.Clean(oldname), filepath.Clean(newname)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.dirs[oldname] == nil:
		return pathError("rename", oldname, syscall.ENOENT)
	case m.dirs[newname] != nil:
		return pathError("rename", newname, syscall.EEXIST)
	}
	m.mkdirAllLocked(filepath.Dir(newname))
	for _, path := range slices.Collect(maps.Keys(m.dirs)) {
		if (Match{Under: oldname}).matchesPath(path) {
			m.dirs[newname+strings.TrimPrefix(path, oldname)] = m.dirs[path]
			delete(m.dirs, path)
		}
	}
	return nil
}
