// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package simdisk

import (
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

// A Loss decides what a power cut does. Given a number of unflushed changes, it returns how many of them survive.
type Loss func(changes int) (kept int)

// LoseAll is the Loss that keeps only what was flushed.
func LoseAll(int) int { return 0 }

// KeepAll is the Loss of a disk that had written its cache in time.
func KeepAll(changes int) int { return changes }

// Tear returns a Loss that decides at random for each sector, each length and each directory.
func Tear(rnd *rand.Rand) Loss { return func(changes int) int { return rnd.IntN(changes + 1) } }

// An image has the files and directories of a disk by path. Its files are never modified.
type image map[string]*file

type file struct {
	isDir     bool
	content   []byte
	unflushed *unflushed // nil if all of it is durable
}

// after returns what a power cut leaves of the file.
func (f *file) after(loss Loss) *file {
	u := f.unflushed
	if u == nil {
		return f
	}
	length := int64(len(f.content))
	if loss(1) == 0 {
		length = u.length
	}
	content := make([]byte, length)
	copy(content, f.content)
	for at := range u.dropped {
		u.dropped.restore(content, at)
	}
	for _, at := range slices.Sorted(maps.Keys(u.dirty)) {
		untruncated := length > int64(len(f.content)) && at+sectorSize > int64(len(f.content))
		if untruncated || loss(1) == 0 {
			u.dirty.restore(content, at)
		}
	}
	return &file{content: content}
}

func (files image) undo(change nameChange) {
	if moved := files[change.path]; moved != nil && change.from != "" {
		files[change.from] = moved
	}
	delete(files, change.path)
	if change.former != nil {
		files[change.path] = change.former
	}
}

func (d *Disk) imageLocked() image {
	if d.mu.detached != nil {
		return maps.Clone(d.mu.detached)
	}
	files := image{}
	walk(d.dir, func(path string, info fs.FileInfo) { files[path] = d.mu.cache.read(path, info) })
	return files
}

// survivorsLocked returns the files that a power cut would leave now.
func (d *Disk) survivorsLocked(loss Loss) image {
	for _, f := range d.mu.faults {
		if f.flushed != nil {
			return f.flushed
		}
	}
	files := d.imageLocked()
	byDir := map[string][]nameChange{}
	for _, change := range d.mu.cache.names {
		if dir := filepath.Dir(change.path); files[dir] != nil {
			byDir[dir] = append(byDir[dir], change)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		changes := byDir[dir]
		for _, change := range slices.Backward(changes[loss(len(changes)):]) {
			files.undo(change)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		files[path] = files[path].after(loss)
	}
	return files
}

// Detach is the death of the process that uses the disks. Its goroutines cannot be killed, so their calls pass from now on,
// and Attach undoes them. If loss is nil, what was not flushed stays unflushed. Otherwise the power is cut.
//
// No file operation may be in progress. kill is called once the files are captured, and before any blocked call resumes.
func (s Set) Detach(loss Loss, kill func()) {
	for _, d := range s {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mu.detached = d.imageLocked()
		if loss != nil {
			d.mu.detached = d.survivorsLocked(loss)
			d.mu.cache = newCache()
		}
		d.wakeLocked()
	}
	kill()
}

// Attach gives the next process the files as they were left. They are new files, so the dead process's locks and
// descriptors no longer matter. It does nothing unless the disk is detached.
func (d *Disk) Attach() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	files := d.mu.detached
	if files == nil {
		return nil
	}
	d.mu.detached = nil
	return d.writeLocked(files, d.dir)
}

// CopyFrom replaces the files of an unused disk with the durable ones of another, as a cloud's snapshot of a disk does.
func (d *Disk) CopyFrom(source *Disk) error {
	source.mu.Lock()
	files := source.survivorsLocked(LoseAll)
	source.mu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.cache = newCache()
	return d.writeLocked(files, source.dir)
}

// writeLocked replaces all files with those of an image that was taken at root.
func (d *Disk) writeLocked(files image, root string) error {
	if err := os.RemoveAll(d.dir); err != nil {
		return err
	}
	clear(d.mu.cache.files)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := d.mu.cache.create(d.dir+strings.TrimPrefix(name, root), files[name]); err != nil {
			return err
		}
	}
	return nil
}

func (c *cache) create(path string, f *file) error {
	if f.isDir {
		return os.Mkdir(path, 0o700)
	}
	if err := os.WriteFile(path, f.content, 0o600); err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err == nil && f.unflushed != nil {
		c.files[inodeOf(info)] = f.unflushed
	}
	return err
}

// Bypass calls change, which modifies the files of an attached disk as an operator would while no process runs. The faults
// do not apply to it, and everything is durable afterwards.
func (d *Disk) Bypass(change func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.uninstall()
	defer func() { d.uninstall = iohook.Install(d.dir, d.before) }()
	d.mu.cache = newCache()
	return change()
}

// TempDir returns a directory for disks, in memory if possible: real flushes would take most of a test's time.
func TempDir(tb testing.TB) string {
	const needed = 1 << 30 // a container has 64 MiB by default
	var stat syscall.Statfs_t
	err := syscall.Statfs("/dev/shm", &stat)
	if err != nil || within(os.TempDir(), "/dev/shm") || stat.Bavail*uint64(stat.Bsize) < needed {
		return tb.TempDir()
	}
	dir, err := os.MkdirTemp("/dev/shm", "holdfast-sim-") //nolint:usetesting // TempDir cannot choose the file system
	if err != nil {
		return tb.TempDir()
	}
	tb.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			tb.Error(err)
		}
	})
	return dir
}
