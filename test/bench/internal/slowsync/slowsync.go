// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package slowsync starts processes whose fsync and fdatasync calls take a fixed additional time, as on the network
// disks of a cloud. It intercepts them with seccomp, and needs root and Linux 5.19.
package slowsync

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/delay"
)

// notification is the kernel's struct seccomp_notif.
type notification struct {
	id uint64
	_  [72]byte
}

// response is the kernel's struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     [12]byte
	flags uint32
}

// Start calls start on a thread of its own, and delays the syncs of the processes that it starts by d.
// Call release once they have exited.
func Start(d time.Duration, start func() error) (release func(), err error) {
	if d == 0 {
		return func() {}, start()
	}
	// The thread stays until release, because its exit kills the processes that have a parent-death signal.
	released := make(chan struct{})
	defer func() {
		if err != nil {
			close(released)
		}
	}()
	var fd int
	started := make(chan error) // from the goroutine below, once
	go func() {
		runtime.LockOSThread() // a filter cannot be removed, so the thread exits with the goroutine
		var err error
		if fd, err = intercept(); err == nil {
			if err = errors.Join(unix.SetNonblock(fd, true), start()); err != nil {
				err = errors.Join(err, unix.Close(fd))
			}
		}
		started <- err
		<-released
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	listener := os.NewFile(uintptr(fd), "seccomp")
	conn, err := listener.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	waiting, err := delay.New(func(id uint64) {
		r := response{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r))) // fails if the process was killed
	})
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	done := make(chan struct{}) // closed by the goroutine below
	go func() {
		defer close(done)
		_ = conn.Read(func(uintptr) bool { // until the listener is closed
			for pending(fd) {
				var n notification
				if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno == 0 { // see seccomp_unotify(2)
					waiting.Put(n.id, d)
				}
			}
			return false
		})
	}()
	return func() {
		close(released)
		waiting.Close()
		_ = listener.Close() // it has no data to flush
		<-done
	}, nil
}

// pending reports whether a sync is waiting. Without one, receiving a notification would block despite O_NONBLOCK.
func pending(fd int) bool {
	for {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		if _, err := unix.Poll(fds, 0); !errors.Is(err, unix.EINTR) {
			return fds[0].Revents&unix.POLLIN != 0
		}
	}
}

// intercept installs the filter on the current thread, and returns the descriptor that receives its notifications.
func intercept() (int, error) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 1},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Signals must not interrupt a waiting sync.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program))) // see seccomp(2)
	if errno != 0 {
		return 0, fmt.Errorf("intercepting syncs, which needs root and Linux 5.19: %w", errno)
	}
	return int(fd), nil
}
