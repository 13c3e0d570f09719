// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package socket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// pair returns the two ends of a connection, of which the first is quiet.
func pair(t *testing.T) (net.Conn, *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	near, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	return Quiet(near), far.(*net.TCPConn)
}

// TestEcho sends more than sockets hold, both ways at once, to the end.
func TestEcho(t *testing.T) {
	c, far := pair(t)
	sent := make([]byte, 32<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	go func() { _, _ = io.CopyN(far, far, int64(len(sent))); _ = far.Close() }()
	written := make(chan int, 1)
	go func() { n, _ := c.Write(sent); written <- n }()
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, sent) || <-written != len(sent) {
		t.Errorf("%d of %d bytes came back, or others: %v", len(got), len(sent), err)
	}
}

func TestErrors(t *testing.T) {
	for name, tc := range map[string]struct {
		do          func(c net.Conn, far *net.TCPConn)
		read, write error
	}{
		"deadline": {func(c net.Conn, _ *net.TCPConn) { _ = c.SetDeadline(time.Now()) }, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded},
		"closed":   {func(c net.Conn, _ *net.TCPConn) { _ = c.Close() }, net.ErrClosed, net.ErrClosed},
		"reset":    {func(_ net.Conn, far *net.TCPConn) { _, _ = far.SetLinger(0), far.Close() }, syscall.ECONNRESET, syscall.EPIPE},
	} {
		t.Run(name, func(t *testing.T) {
			c, far := pair(t)
			go tc.do(c, far)
			fails := func(op string, call func([]byte) (int, error), want error) {
				n, err := call([]byte{0})
				if got, ok := errors.AsType[*net.OpError](err); n != 0 || !ok || got.Op != op || !errors.Is(err, want) {
					t.Errorf("%s: %d, %v; want %v", op, n, err, want)
				}
			}
			fails("read", c.Read, tc.read)
			fails("write", c.Write, tc.write)
		})
	}
}

// TestHalfAWrite: a write that is given up says how much of it has left.
func TestHalfAWrite(t *testing.T) {
	c, far := pair(t)
	go func() { _, _ = far.Read([]byte{0}); _ = c.SetWriteDeadline(time.Now()) }()
	n, err := c.Write(make([]byte, 64<<20))
	_ = c.Close()
	if rest, _ := io.Copy(io.Discard, far); !errors.Is(err, os.ErrDeadlineExceeded) || int64(n) != 1+rest {
		t.Errorf("%d bytes arrived, and the write says %d, %v", 1+rest, n, err)
	}
}
