// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

// Packets and streams arrive unchanged. Dialing fails if the connection breaks immediately.
func TestTransport(t *testing.T) {
	to := newTransport(nil, nil, nil, 0)
	broken := true
	from := newTransport(func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		if broken {
			_ = far.Close()
		} else {
			to.take(far, "a")
		}
		return near, nil
	}, nil, nil, 0)
	defer func() { _, _ = from.Shutdown(), to.Shutdown() }()
	if conn, err := from.DialTimeout("b", time.Minute); err == nil {
		t.Errorf("DialTimeout returned a broken connection: %v", conn)
	}
	broken = false
	if _, err := from.WriteToAddress([]byte("ping"), memberlist.Address{Addr: "b", Name: "b"}); err != nil {
		t.Fatal(err)
	}
	if p := <-to.PacketCh(); string(p.Buf) != "ping" {
		t.Errorf("%q arrived", p.Buf)
	}
	conn, err := from.DialTimeout("b", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = conn.Write([]byte("x")) }()
	b := make([]byte, 1)
	if _, err := (<-to.StreamCh()).Read(b); err != nil || b[0] != 'x' {
		t.Errorf("%q %v", b, err)
	}
}

// TestShutdownClosesDialedStreams checks that a member that freezes during a state exchange does not delay a shutdown.
func TestShutdownClosesDialedStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer func() { _ = far.Close() }()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		tr := newTransport(func(context.Context, string, string) (net.Conn, error) { return near, nil }, nil, nil, 0)
		conn, err := tr.DialTimeout("b", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() { _ = tr.Shutdown() })
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("the read returned %v, want the error of a closed connection", err)
		}
	})
}
