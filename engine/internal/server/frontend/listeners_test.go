// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"net"
	"os"
	"testing"
)

func TestUnixSocketReplacesOnlyStaleSockets(t *testing.T) {
	t.Chdir(t.TempDir()) // so that the path of the socket is short enough
	first, err := listenUnix("s", SocketPermissions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := listenUnix("s", SocketPermissions{}); err == nil {
		t.Error("a socket in use was replaced")
	}
	first.(*net.UnixListener).SetUnlinkOnClose(false) // as after a crash
	_ = first.Close()
	second, err := listenUnix("s", SocketPermissions{})
	if err != nil {
		t.Fatalf("a stale socket was not replaced: %v", err)
	}
	_ = second.Close()
	if err := os.WriteFile("s", []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := listenUnix("s", SocketPermissions{}); err == nil {
		t.Error("a regular file was replaced")
	}
}
