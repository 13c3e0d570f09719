// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package mountinfo reads /proc/self/mountinfo and finds the mount that contains a path. It describes mounts as lsblk
// and cgroup's io.max do: by mount point, source and MAJ:MIN.
//
// The kernel's table is a tree, not a list. A later mount on /srv hides an earlier one on /srv/data, so the longest
// prefix can select a mount that no path reaches. [Table.Of] walks the tree by mount ID and parent ID, as the kernel
// does.
//
// The package writes nothing, and reads only the table and the symbolic links in a path. It blocks on a hung disk only
// if it must read such a link from that disk.
package mountinfo

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// SelfPath is the table of the mount namespace that this process is in.
const SelfPath = "/proc/self/mountinfo"

// ErrNoMount is returned if no mount in the table contains a path.
var ErrNoMount = errors.New("no mount contains this path")

// Mount is one line of mountinfo; strings are unescaped.
type Mount struct {
	ID, Parent   int
	Major, Minor uint32
	// Root is the directory of the file system that is mounted: "/" except
	// for bind mounts and subvolumes.
	Root string
	// Point is the mount point, as seen from the process's root.
	Point string
	// Options are per mount, SuperOptions per file system.
	Options, SuperOptions string
	FSType                string
	// Source is the argument of mount(2): a device's path or an arbitrary string, such as the kernel's "/dev/root" from
	// early boot. Only Major and Minor reliably identify the device.
	Source string
}

// MajMin is the device as lsblk and cgroup v2 write it, "254:16". The major
// of file systems without a block device (tmpfs, overlay, btrfs) is 0.
func (m Mount) MajMin() string { return fmt.Sprintf("%d:%d", m.Major, m.Minor) }

// Device returns Source if it is a path below /dev, and "" otherwise.
func (m Mount) Device() string {
	if !strings.HasPrefix(m.Source, "/dev/") {
		return ""
	}
	return m.Source
}

// ReadOnly reports whether the mount or its file system is read-only.
func (m Mount) ReadOnly() bool {
	return hasOption(m.Options, "ro") || hasOption(m.SuperOptions, "ro")
}

func hasOption(options, name string) bool {
	for o := range strings.SplitSeq(options, ",") {
		if o == name {
			return true
		}
	}
	return false
}

// Table is a mount table in the kernel's order.
type Table []Mount

// Read reads the mount table of this process. It skips malformed lines, and returns the other mounts together with an
// error that lists the skipped lines.
func Read() (Table, error) {
	data, err := os.ReadFile(SelfPath)
	if err != nil {
		return nil, fmt.Errorf("reading the mount table: %w", err)
	}
	return Parse(data)
}

// MountOf returns the mount that contains path, following symbolic links. For a path that does not exist, it returns
// the mount of the nearest existing parent, in which the path would be created. Only Linux has the table: elsewhere, it
// returns the zero Mount.
func MountOf(path string) (Mount, error) {
	if runtime.GOOS != "linux" {
		return Mount{}, nil
	}
	resolved, err := resolve(path)
	if err != nil {
		return Mount{}, fmt.Errorf("finding the mount of %s: %w", path, err)
	}
	table, err := Read()
	if m, ok := table.Of(resolved); ok {
		return m, nil
	}
	if err == nil {
		err = ErrNoMount
	}
	return Mount{}, fmt.Errorf("finding the mount of %s: %w", path, err)
}

// resolve makes path absolute, and resolves symbolic links in the part of it that exists.
func resolve(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	missing := ""
	for {
		resolved, err := filepath.EvalSymlinks(path)
		if err == nil {
			return filepath.Join(resolved, missing), nil
		}
		if !errors.Is(err, fs.ErrNotExist) || path == "/" {
			return "", err
		}
		missing = filepath.Join(filepath.Base(path), missing)
		path = filepath.Dir(path)
	}
}

// Of returns the mount that contains path, which must be absolute and free of symbolic links.
func (t Table) Of(path string) (Mount, bool) {
	path = filepath.Clean(path)
	if !filepath.IsAbs(path) {
		return Mount{}, false
	}
	current, ok := t.root()
	if !ok {
		return t.longestPrefix(path)
	}
	current = t.climb(current, "/")
	for i := 1; i <= len(path); i++ {
		if i == len(path) || path[i] == '/' {
			current = t.climb(current, path[:i])
		}
	}
	return current, true
}

// root returns the lowest mount on "/", whose parent is either itself or not in the table.
func (t Table) root() (Mount, bool) {
	ids := make(map[int]bool, len(t))
	for _, m := range t {
		ids[m.ID] = true
	}
	for _, m := range t {
		if m.Point == "/" && (!ids[m.Parent] || m.Parent == m.ID) {
			return m, true
		}
	}
	return Mount{}, false
}

// climb returns the topmost mount stacked on m at point. It takes at most len(t) steps, so that it terminates on a
// malformed table with a cycle.
func (t Table) climb(m Mount, point string) Mount {
	for range t {
		next, ok := t.child(m, point)
		if !ok {
			break
		}
		m = next
	}
	return m
}

// child returns the mount on top of parent at point, the newest if several.
func (t Table) child(parent Mount, point string) (Mount, bool) {
	for i := len(t) - 1; i >= 0; i-- {
		if m := t[i]; m.Parent == parent.ID && m.ID != parent.ID && m.Point == point {
			return m, true
		}
	}
	return Mount{}, false
}

// longestPrefix is the fallback for a table without a root, which a process sees if its root directory is not a mount
// point (chroot).
func (t Table) longestPrefix(path string) (best Mount, ok bool) {
	for _, m := range t {
		if within(path, m.Point) && (!ok || len(m.Point) >= len(best.Point)) {
			best, ok = m, true
		}
	}
	return best, ok
}

func within(path, dir string) bool {
	return dir == "/" || path == dir || strings.HasPrefix(path, dir+"/")
}
