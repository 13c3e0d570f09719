// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nss"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// writeFile atomically and durably writes the file of a step. After a crash, either the old file or the complete new
// file exists, with its owner and mode. A symbolic link at the path is replaced, not followed.
func writeFile(s *Step, key Key) (*Disk, error) {
	f := s.File
	content, err := f.render()
	if err != nil {
		return nil, err
	}
	uid, gid, err := f.ids()
	if err != nil {
		return nil, err
	}
	if fi, err := os.Lstat(f.Path); err == nil && fi.IsDir() {
		return nil, fmt.Errorf("%s is a directory", f.Path)
	}
	if err := upload.MakeDirs(filepath.Dir(f.Path)); err != nil {
		return nil, err
	}
	if err := statefile.WriteOwned(f.Path, content, statefile.Owner{UID: uid, GID: gid, Mode: f.mode()}); err != nil {
		return nil, err
	}
	return inspectFile(f.Path, s.Name, key)
}

// ids returns the numeric IDs of the owner and group, or -1 for one that is not set.
func (f *File) ids() (uid, gid int, err error) {
	uid, gid = -1, -1
	if f.Owner != "" {
		if uid, err = strconv.Atoi(f.Owner); err != nil {
			u, err := nss.Lookup(f.Owner)
			if err != nil {
				return 0, 0, err
			}
			if uid, err = strconv.Atoi(u.Uid); err != nil {
				return 0, 0, err
			}
		}
	}
	if f.Group != "" {
		if gid, err = strconv.Atoi(f.Group); err != nil {
			g, err := nss.LookupGroup(f.Group)
			if err != nil {
				return 0, 0, err
			}
			if gid, err = strconv.Atoi(g.Gid); err != nil {
				return 0, 0, err
			}
		}
	}
	return uid, gid, nil
}

// inspectFile returns the state of a step's file, or nil if it does not exist. Anything that is not a regular file, or is
// larger than a step can write, has an empty sum and therefore counts as changed.
func inspectFile(path, step string, key Key) (*Disk, error) {
	// Do not follow a symbolic link, and do not block on a FIFO.
	fd, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENXIO) || errors.Is(err, unix.ENOTDIR) {
		return &Disk{Path: path}, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = fd.Close() }() // read only
	var st unix.Stat_t
	if err := unix.Fstat(int(fd.Fd()), &st); err != nil {
		return nil, fmt.Errorf("stat %s: %w", path, err)
	}
	d := &Disk{Path: path, Mode: st.Mode & 0o7777, UID: st.Uid, GID: st.Gid}
	if st.Mode&unix.S_IFMT != unix.S_IFREG || st.Size > maxText {
		return d, nil
	}
	b, err := io.ReadAll(io.LimitReader(fd, maxText+1))
	if err != nil {
		return nil, err
	}
	d.Sum = key.sum(step, "disk", string(b))
	return d, nil
}
