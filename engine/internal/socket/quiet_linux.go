// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !race

package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// mostBytes bounds what one call copies, and so how long the garbage collector may have to wait for it.
const mostBytes = 256 << 10

// Quiet returns a connection that does what conn does; conn itself where that is none of TCP.
func Quiet(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	q := &quiet{TCPConn: tcp, raw: raw}
	q.in.try, q.out.try = q.in.read, q.out.write
	return q
}

type quiet struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the read, or the write, that is under way.
type transfer struct {
	sync.Mutex
	try   func(fd uintptr) (done bool) // made once, so that a call allocates nothing
	rest  []byte
	errno syscall.Errno
}

func (t *transfer) read(fd uintptr) bool {
	t.call(syscall.SYS_READ, fd)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) bool {
	for t.errno = 0; len(t.rest) > 0 && t.errno == 0; {
		t.call(syscall.SYS_WRITE, fd)
	}
	return t.errno != syscall.EAGAIN
}

func (t *transfer) call(trap, fd uintptr) {
	var n uintptr
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		n, _, t.errno = syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&t.rest[0])), uintptr(min(len(t.rest), mostBytes)))
	}
	if t.errno == 0 {
		t.rest = t.rest[n:]
	}
}

// Read implements net.Conn.
func (q *quiet) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return q.TCPConn.Read(p)
	}
	n, err := q.do("read", &q.in, syscall.RawConn.Read, p)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (q *quiet) Write(p []byte) (int, error) { return q.do("write", &q.out, syscall.RawConn.Write, p) }

// do has package net try a transfer whenever the socket is ready. The errors are those of a net.TCPConn.
func (q *quiet) do(op string, t *transfer, when func(syscall.RawConn, func(uintptr) bool) error, p []byte) (int, error) {
	t.Lock()
	defer t.Unlock()
	t.rest = p
	err := when(q.raw, t.try)
	n := len(p) - len(t.rest)
	t.rest = nil
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		failed.Op = op
	} else if err == nil && t.errno != 0 {
		err = &net.OpError{Op: op, Net: "tcp", Source: q.LocalAddr(), Addr: q.RemoteAddr(), Err: os.NewSyscallError(op, t.errno)}
	}
	return n, err
}
