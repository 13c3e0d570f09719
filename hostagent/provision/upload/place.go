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
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Owner is the user and the group of the entries of an upload.
type Owner struct{ UID, GID int }

// temporaryName is that of a new file or link next to the one that it replaces.
const temporaryName = ".holdfast-new"

// Place makes the destination match the manifest with the given sum, durably. It moves the files out of the inbox, and leaves
// those alone that are right already. After a failure or a crash, calling it again completes the work. record must
// durably store the Last of the next call.
func (in Inbox) Place(ctx context.Context, sum string, to Destination, owner Owner, record func(Placement) error) error {
	m, err := in.manifest(sum)
	if err != nil {
		return err
	}
	p := &placer{tree: to.tree(m), owner: owner, uses: make(map[string]int, len(m)), batches: map[string]*os.File{}, disks: map[uint64]*disk{}}
	defer p.close()
	if p.stored, err = in.stored(); err != nil {
		return err
	}
	for _, e := range m {
		p.uses[e.Content]++
	}
	if err := p.prepare(m, record); err != nil {
		return err
	}
	placed := Placement{Directory: p.top, Entries: make([]State, 0, len(m))}
	for _, e := range m {
		s, err := p.place(ctx, e)
		if err != nil {
			return fmt.Errorf("%s: %w", p.path(e.Name), err)
		}
		placed.Entries = append(placed.Entries, s)
	}
	for _, d := range p.disks {
		if err := syncFileSystem(d.file); err != nil {
			return err
		}
	}
	return record(placed)
}

// A placer is one call of Place.
type placer struct {
	*tree

	owner  Owner
	stored map[string]string
	// batches are those directories of stored that have been opened.
	batches map[string]*os.File
	// uses counts the remaining entries with each content. The last one takes the file in the inbox, and the others copy it.
	uses map[string]int
	// disks are the file systems of the entries, by device. current is that of the directory with the name inside.
	disks   map[uint64]*disk
	current *disk
	inside  string
}

// A disk is a file system that an upload writes to.
type disk struct {
	file *os.File
	// labelled is set under SELinux, where a file gets its label from the directory in which it is created.
	labelled bool
}

func (p *placer) close() {
	p.tree.close()
	for _, d := range p.disks {
		_ = d.file.Close() // read only
	}
	for _, dir := range p.batches {
		_ = dir.Close() // read only
	}
}

// claim records the directories that are about to be created as the step's own. Otherwise, the attempt after a failure would
// take them for those of someone else.
func (p *placer) claim(m Manifest, record func(Placement) error) error {
	claimed := false
	for _, e := range m {
		if e.Kind != Directory {
			continue
		}
		is, err := p.stat(e.Name)
		if err != nil {
			return err
		}
		if is.Kind == "" {
			p.last[e.Name], claimed = State{Entry: e}, true
		}
	}
	if !claimed {
		return nil
	}
	return record(Placement{Directory: p.top, Entries: slices.Collect(maps.Values(p.last))})
}

// prepare claims the missing directories, and creates top. If the manifest has an entry for that, it is private until the
// entry is applied.
func (p *placer) prepare(m Manifest, record func(Placement) error) error {
	top, err := openTop(p.top)
	if err == nil {
		return errors.Join(top.Close(), p.claim(m, record))
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := p.claim(m, record); err != nil {
		return err
	}
	if len(m) == 0 || m[0].Name != "." || m[0].Kind != Directory {
		return MakeDirs(p.top)
	}
	if err := MakeDirs(filepath.Dir(p.top)); err != nil {
		return err
	}
	return os.Mkdir(p.top, 0o700)
}

// MakeDirs durably creates a directory and its missing parents, with the mode 0755.
func MakeDirs(dir string) error {
	if fi, err := os.Stat(dir); err == nil && fi.IsDir() {
		return nil
	}
	if err := MakeDirs(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o755); err != nil { // regardless of the umask
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(dir))
}

func (p *placer) place(ctx context.Context, e Entry) (State, error) {
	if ctx.Err() != nil {
		return State{}, context.Cause(ctx)
	}
	d, base, err := p.parent(e.Name)
	if err != nil {
		return State{}, err
	}
	if err := p.noteDisk(d); err != nil {
		return State{}, err
	}
	is, has, err := p.holds(ctx, e)
	if err != nil {
		return State{}, err
	}
	p.uses[e.Content]--
	switch {
	case e.Kind == Directory:
		return p.placeDirectory(d, base, e, is)
	case is.Kind == Directory && e.Name == ".":
		return State{}, errors.New("it is a directory. To upload a file into it, end the path with a slash")
	case is.Kind == Directory:
		return State{}, errors.New("it is a directory only on the machine. Delete it there, as in an earlier step")
	case e.Kind == Link:
		err = p.placeLink(d, base, e, is)
	case has:
		err = p.adjust(e, is)
	default:
		err = p.placeFile(d, base, e, is.Kind != "")
	}
	if err != nil {
		return State{}, err
	}
	is, err = p.stat(e.Name)
	is.Content = e.Content
	return is, err
}

// noteDisk makes the file system of a directory the current one.
func (p *placer) noteDisk(d directory) error {
	if p.inside == d.name {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Fstat(d.fd(), &st); err != nil {
		return err
	}
	if p.disks[st.Dev] == nil {
		f, err := d.root.Open(".")
		if err != nil {
			return err
		}
		_, err = unix.Fgetxattr(d.fd(), "security.selinux", nil)
		p.disks[st.Dev] = &disk{file: f, labelled: err == nil}
	}
	p.current, p.inside = p.disks[st.Dev], d.name
	return nil
}

func (p *placer) placeDirectory(d directory, base string, e Entry, is State) (State, error) {
	last, placedBefore := p.last[e.Name]
	ours := placedBefore && !last.Shared
	if is.Kind != "" && !ours {
		is.Shared = true
		_, err := p.enter(e.Name)
		return is, err
	}
	if is.Kind != "" && is.Kind != Directory {
		if err := unix.Unlinkat(d.fd(), base, 0); err != nil {
			return State{}, err
		}
	}
	if is.Kind != Directory {
		if err := unix.Mkdirat(d.fd(), base, 0o700); err != nil {
			return State{}, err
		}
		is = State{}
	}
	if err := p.adjust(e, is); err != nil {
		return State{}, err
	}
	return p.stat(e.Name)
}

func (p *placer) owns(s State) bool { return s.Kind != "" && Owner{s.UID, s.GID} == p.owner }

// adjust gives an existing file or directory its owner and mode.
func (p *placer) adjust(e Entry, is State) error {
	if p.owns(is) && is.Mode == e.Mode {
		return nil
	}
	f, err := p.open(e.Name)
	if err != nil {
		return err
	}
	return errors.Join(p.own(f, e), f.Close())
}

func (p *placer) own(f *os.File, e Entry) error {
	if err := f.Chown(p.owner.UID, p.owner.GID); err != nil {
		return err
	}
	return f.Chmod(e.Mode)
}

func (p *placer) placeLink(d directory, base string, e Entry, is State) error {
	if is.Kind == Link && is.Content == e.Content && p.owns(is) {
		return nil
	}
	return replace(d, base, func() error {
		if err := d.root.Symlink(e.Content, temporaryName); err != nil {
			return err
		}
		return d.root.Lchown(temporaryName, p.owner.UID, p.owner.GID)
	})
}

func (p *placer) placeFile(d directory, base string, e Entry, exists bool) error {
	stored := p.stored[e.Content]
	if stored == "" {
		return ErrNotUploaded
	}
	if p.uses[e.Content] == 0 && !p.current.labelled {
		if err := p.move(stored, d, base, e); !errors.Is(err, unix.EXDEV) {
			return err
		}
	}
	return replace(d, base, func() error { return p.copy(stored+"/"+e.Content, d, e, exists) })
}

// move gives a file in a directory of the inbox its owner and mode, unless it has them, and renames it to base.
func (p *placer) move(batch string, d directory, base string, e Entry) error {
	if p.batches[batch] == nil {
		dir, err := os.Open(batch)
		if err != nil {
			return err
		}
		p.batches[batch] = dir
	}
	from := int(p.batches[batch].Fd())
	var st unix.Stat_t
	if err := unix.Fstatat(from, e.Content, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return os.NewSyscallError("stat", err)
	}
	if (Owner{int(st.Uid), int(st.Gid)}) != p.owner {
		if err := unix.Fchownat(from, e.Content, p.owner.UID, p.owner.GID, 0); err != nil {
			return os.NewSyscallError("chown", err)
		}
	}
	if fs.FileMode(st.Mode&0o7777) != e.Mode {
		if err := unix.Fchmodat(from, e.Content, uint32(e.Mode), 0); err != nil {
			return os.NewSyscallError("chmod", err)
		}
	}
	return unix.Renameat(from, e.Content, d.fd(), base)
}

// copy copies a file of the inbox to the temporary name. A new file is synced with all others, because the step is repeated
// after a crash. One that replaces another is synced first, so that a crash leaves one of the two.
func (p *placer) copy(stored string, d directory, e Entry, replaces bool) error {
	from, err := os.Open(stored)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // read only
	f, err := d.root.OpenFile(temporaryName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	if err == nil {
		err = p.own(f, e)
	}
	if err == nil && replaces {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// replace calls create, which must create the temporary name, and renames that to base.
func replace(d directory, base string, create func() error) error {
	if err := unix.Unlinkat(d.fd(), temporaryName, 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	err := create()
	if err == nil {
		err = unix.Renameat(d.fd(), temporaryName, d.fd(), base)
	}
	if err != nil {
		_ = unix.Unlinkat(d.fd(), temporaryName, 0) // the first error is more useful
	}
	return err
}
