// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package upload

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is how many links a path may lead through, as in Linux.
const maxLinks = 40

// openTop opens the directory at an absolute path. It follows a user's link only to a directory of that user, so that nobody
// can direct an upload to a place that they could not write themselves.
func openTop(name string) (*os.Root, error) {
	links := 0
	fd, _, err := resolve(unix.AT_FDCWD, name, &links)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer func() { _ = unix.Close(fd) }() // read only
	return os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", fd))
}

// resolve returns a descriptor of the directory that a path names, starting at from, and its owner.
func resolve(from int, name string, links *int) (fd int, owner uint32, err error) {
	start := "."
	if path.IsAbs(name) {
		start = "/"
	}
	fd, owner, err = descend(from, start, links)
	for element := range strings.SplitSeq(name, "/") {
		if err == nil && element != "" {
			above := fd
			fd, owner, err = descend(above, element, links)
			_ = unix.Close(above) // read only
		}
	}
	return fd, owner, err
}

// descend is resolve for one element.
func descend(from int, element string, links *int) (int, uint32, error) {
	fd, err := unix.Openat(from, element, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, 0, err
	}
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	if err == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
		return fd, st.Uid, nil
	}
	defer func() { _ = unix.Close(fd) }() // read only
	switch *links++; {
	case err != nil:
		return 0, 0, err
	case st.Mode&unix.S_IFMT != unix.S_IFLNK:
		return 0, 0, unix.ENOTDIR
	case *links > maxLinks:
		return 0, 0, unix.ELOOP
	}
	target := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", target)
	if err != nil {
		return 0, 0, err
	}
	dir, owner, err := resolve(from, string(target[:n]), links)
	if err == nil && st.Uid != 0 && st.Uid != owner {
		_ = unix.Close(dir) // read only
		return 0, 0, fmt.Errorf("the link %q of user %d leads to a directory of user %d. Delete the link, or give it to root", element, st.Uid, owner)
	}
	return dir, owner, err
}
