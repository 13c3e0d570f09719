// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package socket

import (
	"net"

	"golang.org/x/sys/unix"
)

// PeerClosed reports whether the peer has closed its side of a connection, even if data remains to be read. It does not block.
// conn may be wrapped in connections that have the method NetConn.
func PeerClosed(conn net.Conn) (closed bool) {
	if wrapper, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return PeerClosed(wrapper.NetConn())
	}
	control(conn, func(fd int) {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && ready > 0
	})
	return closed
}
