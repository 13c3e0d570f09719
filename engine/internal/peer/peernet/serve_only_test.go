// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"net"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// A rejected hello means that the first release is running, so a server that waits for a repair must not reject one.
func TestServeOnly(t *testing.T) {
	t.Parallel()
	m := NewMux(Options{Node: "a", ClusterID: "id", Network: TCP{}, Logger: hclog.NewNullLogger()})
	defer m.Close()
	if err := m.Listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	m.Handle(Route{KindRefill, "default"}, "a", func(conn net.Conn, _ string) { _ = conn.Close() })
	m.ServeOnly(KindRefill)
	self := Peer{ID: "a", Addr: m.Addr().String()}
	if _, err := m.Dial(t.Context(), self, Route{KindHello, "default"}); err == nil || errors.Is(err, ErrRejected) {
		t.Errorf("a hello returned %v", err)
	}
	conn, err := m.Dial(t.Context(), self, Route{KindRefill, "default"})
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}
