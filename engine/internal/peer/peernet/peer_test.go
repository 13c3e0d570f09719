// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// A server accepts connections only for its own ID. Otherwise an empty store at the address of a lost server could vote
// in its place, without knowing its earlier votes.
func TestOtherServerID(t *testing.T) {
	m := NewMux(Options{ClusterID: "c", Node: "b", Servers: []contract.Server{{Name: "b"}}, Logger: hclog.NewNullLogger(), Network: TCP{}})
	if err := m.Listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	m.Handle(Route{KindRaft, "default"}, "b.7c1e90d2", func(conn net.Conn, _ string) { _ = conn.Close() })
	m.Serve()
	defer m.Close()
	for id, want := range map[string]string{
		"b.7c1e90d2": "",
		"b":          `this is server "b.7c1e90d2", but the caller "b" expects "b"`,
		"":           `expects ""`,
		"b.00000000": `expects "b.00000000"`,
	} {
		conn, err := m.Dial(t.Context(), Peer{id, m.Addr().String()}, Route{KindRaft, "default"})
		if err == nil {
			_ = conn.Close()
		}
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v", id, err)
		}
	}
}

func TestRefusalsAreLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mux
		if !m.shouldLogLocked("a") || m.shouldLogLocked("a") || !m.shouldLogLocked("b") {
			t.Error("a reason was not logged exactly once")
		}
		time.Sleep(logRefusalEvery)
		if !m.shouldLogLocked("a") {
			t.Error("a reason was not logged again after the interval")
		}
		for i := range 10 * maxLogged {
			m.shouldLogLocked(fmt.Sprint(i))
		}
		if n := len(m.mu.logged); n > maxLogged {
			t.Errorf("%d reasons are remembered", n)
		}
	})
}
