// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package upload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// Destination is where a step puts its files.
type Destination struct {
	// Path is the step's path. It is empty for scripts, which stay in the inbox.
	Path string
	// Last is the step's previous placement, if it has one. It spares hashing the files that have not been touched.
	Last Placement
}

// A tree reaches the entries of a manifest at their destination. It is not safe for concurrent use.
//
// The agent is root, and the directories may belong to a user who can replace them with symbolic links at any time. Each
// directory below top is therefore opened as an os.Root within its parent, so that a link can only lead further down, as /lib
// does to usr/lib. The last element of a name is never followed.
type tree struct {
	// top is the directory that the names are relative to, or empty if there is no destination.
	top string
	// file is the name in top of a manifest's only entry ".", if that is a file.
	file string
	last map[string]State
	// opened is the chain of directories from top to the last one that was needed.
	opened []directory
	// absent is the directory that stat has last failed to enter. Entering any directory clears it.
	absent string
	copier copier
	// budget is how many more bytes may be hashed.
	budget int64
}

type directory struct {
	name string // in the tree
	root *os.Root
	file *os.File
}

func (d directory) fd() int { return int(d.file.Fd()) }

// errNoDirectory is returned if a parent of an entry is missing, or is neither a directory nor a link that may be followed.
var errNoDirectory = errors.New("is not a directory, or is a link that leaves its own directory")

func (d Destination) tree(m Manifest) *tree {
	t := &tree{last: map[string]State{}, copier: newCopier(), budget: math.MaxInt64}
	if d.Path == "" {
		return t
	}
	t.top = path.Clean(d.Path)
	if len(m) > 0 && m[0].Name == "." && m[0].Kind == File {
		t.top, t.file = path.Dir(t.top), path.Base(t.top)
	}
	if d.Last.Directory == t.top {
		t.last = make(map[string]State, len(d.Last.Entries))
		for _, s := range d.Last.Entries {
			t.last[s.Name] = s
		}
	}
	return t
}

func (t *tree) close() { t.closeBelow(0) }

func (t *tree) closeBelow(depth int) {
	for _, d := range t.opened[depth:] {
		_ = d.file.Close() // read only
		_ = d.root.Close()
	}
	t.opened = t.opened[:depth]
}

// name returns the name in top of an entry of the manifest.
func (t *tree) name(entry string) string {
	if t.file != "" {
		return t.file
	}
	return entry
}

func (t *tree) path(name string) string { return path.Join(t.top, t.name(name)) }

// parent returns the directory that contains an entry, and the entry's name in it. It is valid until the next call.
func (t *tree) parent(name string) (_ directory, base string, err error) {
	name = t.name(name)
	d, err := t.enter(path.Dir(name))
	return d, path.Base(name), err
}

func (t *tree) enter(name string) (directory, error) {
	depth := 0
	if name != "." {
		depth = strings.Count(name, "/") + 1
	}
	if depth < len(t.opened) && t.opened[depth].name == name {
		return t.opened[depth], nil
	}
	open := func() (*os.Root, error) { return openTop(t.top) }
	if depth > 0 {
		above, err := t.enter(path.Dir(name))
		if err != nil {
			return directory{}, err
		}
		// Without the dot, opening a named pipe would block.
		open = func() (*os.Root, error) { return above.root.OpenRoot(path.Base(name) + "/.") }
	}
	t.closeBelow(depth)
	root, err := open()
	if leadsNowhere(err) {
		return directory{}, fmt.Errorf("%s %w", path.Join(t.top, name), errNoDirectory)
	}
	if err != nil {
		return directory{}, err
	}
	d := directory{name: name, root: root}
	if d.file, err = d.root.Open("."); err != nil {
		return directory{}, errors.Join(err, d.root.Close())
	}
	t.opened, t.absent = append(t.opened, d), ""
	return d, nil
}

// leadsNowhere reports whether an error is about a path, and not about the disk. That of a link which leaves an os.Root
// has no error number.
func leadsNowhere(err error) bool {
	number, fromKernel := errors.AsType[unix.Errno](err)
	return err != nil && (!fromKernel || number == unix.ENOENT || number == unix.ENOTDIR || number == unix.ELOOP)
}

// stat returns the state of an entry, without the content of a file. Its kind is empty if it does not exist.
func (t *tree) stat(name string) (State, error) {
	s := State{Entry: Entry{Name: t.name(name)}}
	dir, base := path.Dir(s.Name), path.Base(s.Name)
	if dir == t.absent {
		return s, nil
	}
	d, err := t.enter(dir)
	if errors.Is(err, errNoDirectory) {
		t.absent = dir
		return s, nil
	}
	if err != nil {
		return s, err
	}
	var st unix.Stat_t
	err = unix.Fstatat(d.fd(), base, &st, unix.AT_SYMLINK_NOFOLLOW)
	if errors.Is(err, unix.ENOENT) {
		return s, nil
	}
	if err != nil {
		return s, &fs.PathError{Op: "stat", Path: t.path(name), Err: err}
	}
	s.Mode, s.UID, s.GID = fs.FileMode(st.Mode&0o7777), int(st.Uid), int(st.Gid)
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		s.Kind, s.Size = File, st.Size
		s.Stamp = Stamp{Inode: st.Ino, Changed: st.Ctim.Nano()}
	case unix.S_IFDIR:
		s.Kind = Directory
	case unix.S_IFLNK:
		s.Kind = Link
		s.Content, err = d.root.Readlink(base)
	default:
		s.Kind = "special file"
	}
	return s, err
}

// observe is like stat. It also returns the content of a file that has the expected size, unless that exceeds the budget.
func (t *tree) observe(ctx context.Context, expected Entry) (State, error) {
	s, err := t.stat(expected.Name)
	if err != nil || s.Kind != File {
		return s, err
	}
	if last := t.last[s.Name]; last.Stamp == s.Stamp {
		s.Content = last.Content
		return s, nil
	}
	if s.Size != expected.Size || s.Size > t.budget {
		return s, nil
	}
	t.budget -= s.Size
	f, err := t.open(expected.Name)
	if err != nil {
		return s, err
	}
	defer func() { _ = f.Close() }() // read only
	s.Content, err = t.copier.sum(ctx, io.Discard, f, s.Size)
	if errors.Is(err, io.ErrUnexpectedEOF) { // it is being rewritten, so its content is unknown
		return s, nil
	}
	return s, err
}

// holds reports whether the destination has the content of a file.
func (t *tree) holds(ctx context.Context, e Entry) (State, bool, error) {
	if t.top == "" {
		return State{}, false, nil
	}
	s, err := t.observe(ctx, e)
	return s, s.Kind == File && s.Content == e.Content, err
}

// open opens an entry for reading.
func (t *tree) open(name string) (*os.File, error) {
	d, base, err := t.parent(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Openat(d.fd(), base, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: t.path(name), Err: err}
	}
	return os.NewFile(uintptr(fd), t.path(name)), nil
}
