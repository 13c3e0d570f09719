// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

func TestCallerThatHasLeftCostsNoHandshake(t *testing.T) {
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := Listen(raw, Options{Gate: cpugate.New(1, nil), Timeout: time.Minute})
	defer ln.Close()
	for leaves, want := range map[bool]error{false: nil, true: net.ErrClosed} {
		caller, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Close()
		conn, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = io.WriteString(caller, "hello")
		if leaves {
			_ = caller.Close()
			_, err := wait.Poll(t.Context(), time.Millisecond, time.Minute, func(context.Context) error {
				if !socket.PeerClosed(conn) {
					return errors.New("the close has not arrived")
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if _, err := conn.Read(make([]byte, 10)); !errors.Is(err, want) {
			t.Errorf("leaves %t: got %v, want %v", leaves, err, want)
		}
	}
}
