// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package startup

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// awaitVoters waits until the named nodes are the voters.
func (m *machine) awaitVoters(want ...string) {
	m.t.Helper()
	m.await("the voters", func() error {
		var config api.RaftConfiguration
		if err := m.read("/v1/operator/raft/configuration", &config); err != nil {
			return err
		}
		var got []string
		for _, s := range config.Servers {
			if s.Voter {
				got = append(got, s.Node)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

// Only one server has bootstrap_expect. It neither bootstraps again nor keeps its ID when it loses its directory, and it
// loses its vote to a server with another name at its address.
func TestInterchangeableServers(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	a, b, first, replacement := s.server(1, 0), s.server(2, 0), s.server(3, 3), s.server(4, 0)
	for _, m := range []*machine{a, b, first, replacement} {
		m.config["retry_join"] = addressesOf(a, first)
		m.config["autopilot"] = map[string]any{"server_stabilization_time": "1s"}
	}
	founders := []*machine{a, b, first}
	for _, m := range founders {
		m.start()
	}
	for _, m := range founders {
		m.eventually("PUT /v1/kv/k v", "true")
	}

	first.stop()
	if err := os.RemoveAll(first.dir); err != nil {
		t.Fatal(err)
	}
	first.start()
	first.eventually("GET /v1/kv/k?raw", "v")
	if !strings.Contains(first.process.Output(), "joining as a new server") {
		t.Error("the server has kept its ID")
	}
	first.awaitVoters("s1", "s2", "s3")

	first.stop()
	replacement.address = first.address
	replacement.start()
	replacement.awaitVoters("s1", "s2", "s4")
	a.stop()
	replacement.eventually("PUT /v1/kv/k w", "true")
}
