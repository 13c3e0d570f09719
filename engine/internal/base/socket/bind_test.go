// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package socket

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestCheckBind(t *testing.T) {
	if err := CheckBind("127.0.0.1:0"); err != nil {
		t.Errorf("a free port: %v", err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if err := CheckBind(ln.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a port in use: %v", err)
	}
}
