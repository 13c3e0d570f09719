// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package socket

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// RoundTrip returns the kernel's smoothed round-trip time of a TCP connection. ok is false if there is none.
func RoundTrip(conn net.Conn) (rtt time.Duration, ok bool) {
	control(conn, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			rtt = time.Duration(info.Rtt) * time.Microsecond
		}
	})
	return rtt, rtt > 0
}

// SinceSent returns how long a TCP connection has sent no data, or 0 if that is unknown. For a connection that was just
// accepted, this is the time that it spent in the listener's backlog.
func SinceSent(conn net.Conn) (d time.Duration) {
	control(conn, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			d = time.Duration(info.Last_data_sent) * time.Millisecond
		}
	})
	return d
}

// MaxSegment returns an upper bound for the segments that either end of a TCP connection may send, or 0 if that is unknown.
func MaxSegment(conn net.Conn) (size int) {
	control(conn, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			size = int(max(info.Advmss, info.Snd_mss, info.Pmtu))
		}
	})
	return size
}

// AckPromptly makes the kernel acknowledge the next data on a TCP connection without waiting for a response, so that the
// peer's RoundTrip does not depend on this process. It lasts until the next write.
func AckPromptly(conn net.Conn) {
	control(conn, func(fd int) {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) // without it, the peer only overestimates
	})
}

// control calls fn with the connection's file descriptor, if it has one and is open.
func control(conn net.Conn, fn func(fd int)) {
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { fn(int(fd)) }) // fails only on a closed connection
		}
	}
}
