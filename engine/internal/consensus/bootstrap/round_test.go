// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func TestServerThatDeclinesTheProof(t *testing.T) {
	listen := func(t *testing.T, o peernet.Options, key byte) *peernet.Mux {
		t.Helper()
		o.Network, o.Logger = peernet.TCP{}, hclog.NewNullLogger()
		if key != 0 {
			o.Proof, o.Keys = peernet.RequiredProof, func() ([][]byte, error) { return [][]byte{bytes.Repeat([]byte{key}, 32)}, nil }
		}
		m := peernet.NewMux(o)
		t.Cleanup(m.Close)
		if err := m.Listen("127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		return m
	}
	older := announcement{Cluster: "orders", ClusterID: "1"}
	for name, tc := range map[string]struct {
		response announcement
		key      byte
		waits    bool
	}{
		"an older member":              {response: older, waits: true},
		"an older, empty server":       {response: announcement{Cluster: "orders"}},
		"a cluster of another name":    {response: announcement{Cluster: "other", ClusterID: "1"}},
		"a neighbour without a key":    {response: announcement{Cluster: "orders", ClusterID: "1", Release: build.Current}},
		"a neighbour with another key": {response: older, key: 2},
	} {
		t.Run(name, func(t *testing.T) {
			other := listen(t, peernet.Options{Node: "a", ClusterID: tc.response.ClusterID}, tc.key)
			other.Handle(discoveryRoute, "a", func(conn net.Conn, _ string) {
				go respond(conn, func(*announcement) announcement { return tc.response })
			})
			other.Serve()
			g := NewGatherer(listen(t, peernet.Options{Node: "b"}, 1), Options{Cluster: "orders", Node: "b", Logger: hclog.NewNullLogger()}, 3)
			configured := []string{other.Addr().String()}
			member, obstacle := g.findCluster(t.Context(), configured, g.round(t.Context(), configured))
			if member != nil || strings.Contains(obstacle, "upgrade") != tc.waits {
				t.Errorf("member %v, obstacle %q", member, obstacle)
			}
		})
	}
}
