// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

func TestPeer(t *testing.T) {
	for _, p := range []peer{{"b", "127.0.0.1:8300"}, {"b.7c1e90d2", "[::1]:8300"}, {"b", ""}} {
		if got := peerOf(target(raft.ServerID(p.id), raft.ServerAddress(p.addr))); got != p {
			t.Errorf("%+v became %+v", p, got)
		}
		if node := nodeOf(p.id); node != "b" {
			t.Errorf("%s is of node %q", p.id, node)
		}
	}
}

// A server answers calls for its own ID only. A blank store at the address of one
// that is lost would vote otherwise, and has forgotten what that one promised.
func TestOtherServerID(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{ClusterID: "c", Node: "b", Servers: []contract.Server{{Name: "b"}}, Logger: hclog.NewNullLogger(), Network: TCP{}}
	m := newMux(ln, TCP{}, &cfg)
	m.handle(route{connRaft, "default"}, "b.7c1e90d2", func(conn net.Conn, _ string) { _ = conn.Close() })
	m.serve()
	defer m.close()
	for id, want := range map[string]string{
		"b.7c1e90d2": "",
		"b":          `this is server "b.7c1e90d2", the caller "b" looks for "b"`,
		"":           `looks for ""`,
		"b.00000000": `looks for "b.00000000"`,
	} {
		conn, err := m.dial(t.Context(), peer{id, ln.Addr().String()}, route{connRaft, "default"})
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
		var m mux
		if !m.newsLocked("a") || m.newsLocked("a") || !m.newsLocked("b") {
			t.Error("a reason is not told, or told twice")
		}
		time.Sleep(tellEvery)
		if !m.newsLocked("a") {
			t.Error("a reason is told once and never again")
		}
		for i := range 10 * maxTold {
			m.newsLocked(fmt.Sprint(i))
		}
		if n := len(m.mu.told); n > maxTold {
			t.Errorf("%d reasons are remembered", n)
		}
	})
}
