// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"io"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

// directAlign is the alignment of buffers, offsets and lengths that O_DIRECT accepts on all common disks.
const directAlign = 4096

// OpenUncached implements UncachedOpener with O_DIRECT. On a file system without it, reads use the page cache.
func (fsys OS) OpenUncached(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECT, 0)
	if errors.Is(err, unix.EINVAL) {
		return fsys.Open(name)
	}
	if err != nil {
		return nil, err
	}
	return &directFile{osFile: osFile{f}}, nil
}

// A directFile reads through one buffer. A scrub reads gigabytes, and that much garbage would keep an idle engine from
// returning its memory.
type directFile struct {
	osFile
	mu struct {
		sync.Mutex // held during a read
		buf        []byte
	}
}

// bufferLocked returns size bytes at an aligned address.
func (f *directFile) bufferLocked(size int) []byte {
	if len(f.mu.buf) < size {
		buf := make([]byte, size+directAlign)
		f.mu.buf = buf[-uintptr(unsafe.Pointer(&buf[0]))&(directAlign-1):][:size] // only the address is used
	}
	return f.mu.buf[:size]
}

// ReadAt reads the aligned range around p.
func (f *directFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.before(iohook.Read, off, int64(len(p))); err != nil {
		return 0, err
	}
	skip := int(off % directAlign)
	size := (skip + len(p) + directAlign - 1) &^ (directAlign - 1)
	f.mu.Lock()
	defer f.mu.Unlock()
	buf := f.bufferLocked(size)
	got := 0
	err := f.control(func(fd int) error {
		for got < skip+len(p) {
			n, err := unix.Pread(fd, buf[got:], off-int64(skip)+int64(got))
			if errors.Is(err, unix.EINVAL) { // the disk needs a larger alignment
				if _, err = unix.FcntlInt(uintptr(fd), unix.F_SETFL, 0); err == nil {
					n, err = unix.Pread(fd, buf[got:], off-int64(skip)+int64(got))
				}
			}
			if err != nil {
				return err
			}
			if got += n; n == 0 || n%directAlign != 0 {
				break // the end of the file
			}
		}
		return nil
	})
	if err != nil {
		return 0, &os.PathError{Op: "read", Path: f.Name(), Err: err}
	}
	n := copy(p, buf[min(skip, got):got])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
