// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package simdisk

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

// sectorSize is the unit that a power cut never tears.
const sectorSize = 512

// A cache knows how to undo what has not been flushed. The real files always have what a process would read.
type cache struct {
	files map[inode]*unflushed
	names []nameChange // oldest first
}

func newCache() cache { return cache{files: map[inode]*unflushed{}} }

// An inode identifies a file across renames.
type inode uint64

func inodeOf(info fs.FileInfo) inode { return inode(statOf(info).Ino) }

func statOf(info fs.FileInfo) *syscall.Stat_t {
	stat, _ := info.Sys().(*syscall.Stat_t) // as on every Unix
	return stat
}

// sectors has the durable content of sectors by their offset. A nil value stands for zeros.
type sectors map[int64][]byte

// restore writes the durable content of one sector into the content of its file.
func (s sectors) restore(content []byte, at int64) {
	size := int64(len(content))
	part := content[min(at, size):min(at+sectorSize, size)]
	clear(part)
	copy(part, s[at])
}

// unflushed is how a file differs from its durable state.
type unflushed struct {
	length int64 // the durable one
	dirty  sectors
	// dropped are the sectors whose flush has failed. Linux marks their pages clean, so they stay readable, but no later flush
	// writes them unless they are written again.
	dropped sectors
}

// A nameChange is a creation, a rename or a removal of a file, whose directory has not been flushed.
type nameChange struct {
	path   string
	from   string // the earlier name of the file that is now at path, after a rename
	former *file  // what was at path before, if anything
}

// record notes a call that is about to be made.
func (c *cache) record(call iohook.Call) {
	if call.File != nil {
		c.recordContent(call)
		return
	}
	info, err := os.Lstat(call.Path)
	switch {
	case err != nil && call.Op == iohook.Create:
		c.names = append(c.names, nameChange{path: call.Path})
	case err != nil: // the call will fail
	case call.Op == iohook.Sync:
		c.keepNames(func(path string) bool { return filepath.Dir(path) == call.Path })
	case call.Op == iohook.Write: // a library, which flushes the file
		delete(c.files, inodeOf(info))
	case call.Op == iohook.Rename && !info.IsDir() && filepath.Dir(call.Path) == filepath.Dir(call.To):
		c.names = append(c.names, nameChange{path: call.To, from: call.Path, former: c.unlink(call.To)})
	case call.Op == iohook.Rename:
		c.keepNames(func(path string) bool { return within(path, call.Path) || within(path, call.To) })
	case call.Op == iohook.Remove && info.IsDir():
		c.keepNames(func(path string) bool { return within(path, call.Path) })
		walk(call.Path, func(_ string, info fs.FileInfo) { delete(c.files, inodeOf(info)) })
	case call.Op == iohook.Remove:
		c.names = append(c.names, nameChange{path: call.Path, former: c.unlink(call.Path)})
	}
}

// keepNames makes the changes to some names durable.
func (c *cache) keepNames(durable func(path string) bool) {
	c.names = slices.DeleteFunc(c.names, func(n nameChange) bool { return durable(n.path) })
}

// unlink returns the file that is about to lose its name, or nil. Its inode may be used again.
func (c *cache) unlink(path string) *file {
	info, err := os.Lstat(path)
	if err != nil {
		return nil
	}
	defer delete(c.files, inodeOf(info))
	return c.read(path, info)
}

func (c *cache) read(path string, info fs.FileInfo) *file {
	if info.IsDir() {
		return &file{isDir: true}
	}
	content, _ := os.ReadFile(path) // fails only if it was removed meanwhile
	return &file{content: content, unflushed: c.files[inodeOf(info)]}
}

func (c *cache) recordContent(call iohook.Call) {
	info, err := call.File.Stat()
	if err != nil || statOf(info).Nlink == 0 { // the file is closed, or has no name
		return
	}
	u := c.files[inodeOf(info)]
	if u == nil {
		u = &unflushed{length: info.Size(), dirty: sectors{}, dropped: sectors{}}
		c.files[inodeOf(info)] = u
	}
	switch call.Op {
	case iohook.Write:
		u.save(call.File, call.Off, call.Off+call.Len)
	case iohook.Truncate:
		u.save(call.File, call.Off, info.Size())
	case iohook.Sync:
		u.length = info.Size()
		clear(u.dirty)
		if len(u.dropped) == 0 {
			delete(c.files, inodeOf(info))
		}
	}
}

// save remembers the durable content of a range that is about to change.
func (u *unflushed) save(f *os.File, from, to int64) {
	from -= from % sectorSize
	old := make([]byte, max(min(to+sectorSize, u.length)-from, 0))
	_, _ = f.ReadAt(old, from) // what lies beyond the end was saved when the file was truncated
	for at := from; at < to; at += sectorSize {
		sector := old[:min(sectorSize, len(old))]
		old = old[len(sector):]
		if durable, ok := u.dropped[at]; ok {
			sector = durable
			delete(u.dropped, at)
		}
		if _, ok := u.dirty[at]; !ok {
			u.dirty[at] = sector
		}
	}
}

func (c *cache) failSync(f *os.File) {
	info, err := f.Stat()
	if err != nil { // the file is closed
		return
	}
	if u := c.files[inodeOf(info)]; u != nil {
		maps.Copy(u.dropped, u.dirty)
		clear(u.dirty)
	}
}

// dropCache evicts the clean pages of the files under dir, which reveals what failed flushes have lost.
func (d *Disk) dropCache(dir string) (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.detached != nil {
		return nil
	}
	walk(dir, func(path string, info fs.FileInfo) {
		u := d.mu.cache.files[inodeOf(info)]
		if u == nil || len(u.dropped) == 0 {
			return
		}
		content := d.mu.cache.read(path, info).content
		for at := range u.dropped {
			u.dropped.restore(content, at)
		}
		clear(u.dropped)
		err = errors.Join(err, os.WriteFile(path, content, 0o600))
	})
	return err
}

// ForgetDeleted must follow a deletion that the disk has not seen, because a new file may get the same inode.
func (d *Disk) ForgetDeleted() {
	d.mu.Lock()
	defer d.mu.Unlock()
	exists := map[inode]bool{}
	walk(d.dir, func(_ string, info fs.FileInfo) { exists[inodeOf(info)] = true })
	maps.DeleteFunc(d.mu.cache.files, func(n inode, _ *unflushed) bool { return !exists[n] })
}
