// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent_test

import (
	"net"
	"strconv"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// A server that moves to another address restarts there and becomes a full member again. The other servers find it
// without a restart.
func TestMove(t *testing.T) {
	s := newSecured(t, "a", "b", "c")
	s.up()
	moved := net.JoinHostPort("127.0.0.2", strconv.Itoa(s.nodes["b"].spec.Ports.Server))
	pids := map[string]int{}
	for _, name := range s.names {
		n := s.nodes[name]
		pids[name] = n.status().Engine.PID
		n.spec = n.changed(func(s *agentapi.Spec) {
			for i := range s.Servers {
				if s.Servers[i].Name == "b" {
					s.Servers[i].Address = moved
				}
			}
			if s.Node == "b" {
				s.BindAddress = "127.0.0.2"
			}
		})
		if res := n.put(n.spec); len(res.Problems) > 0 {
			t.Fatalf("%s: %+v", name, res.Problems)
		}
		if due := len(n.running().Engine.RestartRequired) > 0; due != (name == "b") {
			t.Errorf("%s has to restart: %t", name, due)
		}
	}
	if _, err := s.nodes["b"].client.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.nodes["b"].until("b is a member again", func(st agentapi.Status) bool {
		e := st.Engine.Stores
		return e != nil && len(st.Engine.RestartRequired) == 0 && e.Stores[0].Partitions[0].Waiting == "" && e.Stores[0].Partitions[0].Leader != ""
	})
	// With a stopped, the write needs b at its new address for a majority.
	if _, err := s.nodes["a"].client.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	c, err := s.client()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Put(t.Context(), "k", []byte("v"), api.Write{}); err != nil {
		t.Fatalf("c and b do not serve: %v", err)
	}
	if now := s.nodes["c"].status().Engine.PID; now != pids["c"] {
		t.Error("the engine of c was restarted")
	}
}
