// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memlock

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

func lockProgram() (r Result) {
	text, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return Result{Err: err}
	}
	mappings, err := fileMappings(string(text))
	if err != nil {
		return Result{Err: err}
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil {
		limit.Cur = limit.Max
		_ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit) // mlock reports a limit that is too low
	}
	// The writable mappings are the smallest, and copying them needs Linux 5.14, so they are locked first, before the limit
	// is used up.
	slices.SortFunc(mappings, func(a, b mapping) int { return cmp.Compare(a.size, b.size) })
	for _, m := range mappings {
		copyErr := m.replaceWithCopy()
		if copyErr == nil {
			r.Copied += int64(m.size)
		}
		_, _, lockErr := unix.Syscall(unix.SYS_MLOCK, m.start, m.size, 0)
		if lockErr == 0 {
			r.Locked += int64(m.size)
		}
		if copyErr == nil || lockErr == 0 {
			continue
		}
		_ = m.advise(unix.MADV_POPULATE_READ) // best effort: the kernel evicts mapped pages last
		r.Unlocked += int64(m.size)
		r.Err = fmt.Errorf("mlock with a limit of %d KiB: %w; copying it: %w", limit.Cur>>10, lockErr, copyErr)
	}
	return r
}

// replaceWithCopy detaches the mapping from its file while other threads use it. Its addresses and content stay the same.
func (m mapping) replaceWithCopy() error {
	if m.writable {
		// A copy would miss concurrent writes. The kernel's copy-on-write does not.
		return m.advise(unix.MADV_POPULATE_WRITE)
	}
	// Anonymous memory would have to change from writable to executable, which systemd's MemoryDenyWriteExecute forbids.
	fd, err := unix.MemfdCreate("holdfast", unix.MFD_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("memfd_create", err)
	}
	defer unix.Close(fd)
	for done := uintptr(0); done < m.size; {
		n, _, errno := unix.Syscall(unix.SYS_WRITE, uintptr(fd), m.start+done, m.size-done)
		if errno != 0 {
			return os.NewSyscallError("write", errno)
		}
		done += n
	}
	protection := unix.PROT_READ
	if m.executable {
		protection |= unix.PROT_EXEC
	}
	// If a security policy forbids the replacement, it refuses this mmap, and the original mapping stays in place. The move
	// that follows is atomic for other threads.
	copied, err := unix.MmapPtr(fd, 0, nil, m.size, protection, unix.MAP_PRIVATE)
	if err != nil {
		return os.NewSyscallError("mmap", err)
	}
	const move = unix.MREMAP_MAYMOVE | unix.MREMAP_FIXED
	if _, _, errno := unix.Syscall6(unix.SYS_MREMAP, uintptr(copied), m.size, m.size, move, m.start, 0); errno != 0 {
		_ = unix.MunmapPtr(copied, m.size) // it was never used
		return os.NewSyscallError("mremap", errno)
	}
	return nil
}

func (m mapping) advise(advice uintptr) error {
	if _, _, errno := unix.Syscall(unix.SYS_MADVISE, m.start, m.size, advice); errno != 0 {
		return os.NewSyscallError("madvise", errno)
	}
	return nil
}
