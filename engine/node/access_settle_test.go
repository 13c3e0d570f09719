// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"net"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
)

// A leader of the first program knows no hello, and no rights: the server that was upgraded first serves beside it.
// One that refuses this node altogether has said nothing of rights.
func TestSettlesWithTheFirstProgram(t *testing.T) {
	for cluster, want := range map[string]bool{"ours": true, "another": false} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		leader := newMux(ln, TCP{}, &Config{ClusterID: cluster, Node: "a", Logger: hclog.NewNullLogger()})
		leader.handle(route{connForward, "default"}, "a", func(conn net.Conn, _ string) { _ = conn.Close() })
		leader.serve()
		defer leader.close()

		p := &partition{name: "default", raft: &raft.Raft{}, mux: newMux(nil, TCP{}, &Config{ClusterID: "ours", Node: "b", Logger: hclog.NewNullLogger()})}
		p.setState(quorum.Begun)
		p.running.Store(p.raft)
		p.view.Store(&leaderView{id: "a", addr: ln.Addr().String()})
		if got := new(access).has(t.Context(), p); got != want {
			t.Errorf("with a leader of the cluster %q: %v", cluster, got)
		}
	}
}
