// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package socket

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// ListenNonlocal listens on a TCP address that this machine may not have yet. It needs no privileges.
func ListenNonlocal(address string) (net.Listener, error) {
	config := net.ListenConfig{Control: func(_, _ string, conn syscall.RawConn) error {
		var result error
		err := conn.Control(func(fd uintptr) { // the option applies to IPv6 sockets as well
			result = os.NewSyscallError("setsockopt IP_FREEBIND", unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1))
		})
		return errors.Join(err, result)
	}}
	return config.Listen(context.Background(), "tcp", address)
}
