// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package entrypoint

import (
	"fmt"
	"io/fs"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

func (a account) owns(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == a.uid
}

// become changes the user of the process. Capabilities belong to a thread, so the same goroutine must then execute a program,
// which keeps only the ambient ones.
func (a account) become() error {
	runtime.LockOSThread()
	if a.lowPorts {
		if err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0); err != nil {
			return fmt.Errorf("keep the capabilities: %w", err)
		}
	}
	if err := syscall.Setgroups([]int{a.gid}); err != nil {
		return fmt.Errorf("leave the groups of root: %w", err)
	}
	if err := syscall.Setgid(a.gid); err != nil {
		return fmt.Errorf("change the group: %w", err)
	}
	if err := syscall.Setuid(a.uid); err != nil {
		return fmt.Errorf("change the user: %w", err)
	}
	if !a.lowPorts {
		return nil
	}
	const bind = 1 << unix.CAP_NET_BIND_SERVICE
	sets := [2]unix.CapUserData{{Effective: bind, Permitted: bind, Inheritable: bind}}
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return fmt.Errorf("keep NET_BIND_SERVICE: %w", err)
	}
	return unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, unix.CAP_NET_BIND_SERVICE, 0, 0)
}
