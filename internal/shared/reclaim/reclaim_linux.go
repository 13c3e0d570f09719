// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package reclaim

import (
	"os"

	"golang.org/x/sys/unix"
)

// hold opens a large regular file on ext4 or XFS, and returns nil for any other file. Other file systems are excluded
// because on a network file system, keeping a file open may prevent its replacement, and readers on other machines cannot be
// detected.
func hold(name string) *os.File {
	if info, err := os.Lstat(name); err != nil || !info.Mode().IsRegular() || info.Size() <= step {
		return nil
	}
	var fs unix.Statfs_t
	if unix.Statfs(name, &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		return nil
	}
	f, _ := os.OpenFile(name, os.O_WRONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0) // if this fails, the blocks are freed in one step
	return f
}

// orphanSize returns the size of a file that only f refers to, and 0 for any other file.
func orphanSize(f *os.File) int64 {
	var stat unix.Stat_t
	if unix.Fstat(int(f.Fd()), &stat) != nil || stat.Nlink > 0 {
		return 0
	}
	// The kernel grants a write lease only if no other descriptor or mapping exists. The file has no name, so it cannot
	// be opened later either.
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return 0
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK); err != nil {
		return 0
	}
	return stat.Size
}
