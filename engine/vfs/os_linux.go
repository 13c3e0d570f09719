// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

func (f osFile) Allocate(size int64) error {
	if err := f.before(iohook.Allocate, 0, size); err != nil {
		return err
	}
	err := f.control(func(fd int) error { return unix.Fallocate(fd, 0, 0, size) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		old, serr := f.Size()
		if serr != nil {
			return serr
		}
		if old >= size {
			return nil
		}
		return f.Truncate(size)
	}
	if err != nil {
		return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
	}
	return nil
}

func (f osFile) SyncData() error {
	if err := f.before(iohook.Sync, 0, 0); err != nil {
		return err
	}
	if err := f.control(unix.Fdatasync); err != nil {
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

// control calls call with the file descriptor, and retries on EINTR. The descriptor cannot be closed and reused during
// the call.
func (f osFile) control(call func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error
	if err := conn.Control(func(fd uintptr) {
		for {
			callErr = call(int(fd))
			if !errors.Is(callErr, unix.EINTR) {
				return
			}
		}
	}); err != nil {
		return os.ErrClosed // Control fails only for a closed file, but with an internal error value
	}
	return callErr
}

// writeOut writes a range of a file back to the disk and waits for completion. The data is not durable, because it may
// remain in the disk's cache.
func writeOut(f *os.File, at, size int64) {
	const all = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	_ = osFile{f}.control(func(fd int) error { return unix.SyncFileRange(fd, at, size, all) }) // errors surface in the next sync
}

// diskFailures are the errors with which a read reports a fault of the disk or the file system.
var diskFailures = []error{
	unix.EIO,
	unix.ENODATA, // a medium error, with O_DIRECT
	unix.EILSEQ,  // a failed integrity check of the block layer
	unix.EBADMSG, // a wrong checksum of ext4 or XFS
	unix.EUCLEAN, // a corrupt structure of ext4, XFS or btrfs
	unix.EBADE,   // a wrong checksum of ZFS
}
