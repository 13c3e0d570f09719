// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// The leader writes only the changes to its servers, and leaves other nodes alone.
func TestRegistrar(t *testing.T) {
	r, m := &Registrar{opts: Options{Datacenter: "dc1"}}, kv.New()
	other, err := kv.Register(&api.CatalogRegistration{Node: "other", Address: "x", Service: &api.NodeService{ID: "web", Service: "web"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply(kv.AppendBatch(nil, other)); err != nil {
		t.Fatal(err)
	}
	server := func(name string, alive bool) contract.Member {
		return contract.Member{Node: name, Address: "127.0.0.1:8300", Voter: true, Alive: alive}
	}
	for _, step := range []struct {
		servers []contract.Member
		writes  int
		want    string
	}{
		{[]contract.Member{server("a", true), server("b", true)}, 2, "a=passing b=passing other="},
		{[]contract.Member{server("a", true), server("b", true)}, 0, "a=passing b=passing other="},
		{[]contract.Member{server("a", true), server("b", false)}, 1, "a=passing b=critical other="},
		{[]contract.Member{server("a", true)}, 1, "a=passing other="},
	} {
		cmds := r.due(m, step.servers, (*plan).deregister)
		if len(cmds) != step.writes {
			t.Errorf("%d commands for %s, want %d", len(cmds), step.want, step.writes)
		}
		if _, err := m.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, n := range m.Catalog().Nodes() {
			status := ""
			for _, c := range m.Catalog().ChecksOf(n.Node) {
				status += c.Status
			}
			got = append(got, fmt.Sprintf("%s=%s", n.Node, status))
		}
		if got := strings.Join(got, " "); got != step.want {
			t.Errorf("the catalog has %s, want %s", got, step.want)
		}
	}
}

// A node may write its node_meta after the leader has decided to change its health, and before that change is applied.
func TestRegistrarKeepsConcurrentNodeMeta(t *testing.T) {
	r, m := &Registrar{opts: Options{Datacenter: "dc1"}}, kv.New()
	apply := func(cmds ...kv.Command) {
		t.Helper()
		if _, err := m.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
			t.Fatal(err)
		}
	}
	servers := []contract.Member{{Node: "a", Address: "127.0.0.1:8300", Voter: true}}
	apply(r.due(m, servers, (*plan).deregister)...)

	own := servers[0].Registration("dc1")
	own.NodeMeta["rack"] = "7"
	sync, err := kv.Register(&own)
	if err != nil {
		t.Fatal(err)
	}
	servers[0].Alive = true
	planned := r.due(m, servers, (*plan).deregister)
	apply(sync)
	apply(planned...)

	node, _ := m.Catalog().Node("a")
	if check, _ := SerfHealth(m.Catalog().ChecksOf("a")); node.Meta["rack"] != "7" || check.Status != api.HealthPassing {
		t.Errorf("the node is %s with %v, want passing with rack 7", check.Status, node.Meta)
	}

	servers[0].Address = "127.0.0.2:8300"
	apply(r.due(m, servers, (*plan).deregister)...)
	if node, _ = m.Catalog().Node("a"); node.Meta["rack"] != "7" || node.Address != "127.0.0.2" {
		t.Errorf("the node is at %s with %v, want 127.0.0.2 with rack 7", node.Address, node.Meta)
	}
}

// The same holds if the leader has decided to write the node's own entry. Its next round repeats that write.
func TestRegistrarKeepsConcurrentNodeMetaOfChangedNode(t *testing.T) {
	before := contract.Member{Node: "a", NodeID: "1", Address: "127.0.0.1:8300", Voter: true}
	for name, tc := range map[string]struct{ registered, after []contract.Member }{
		"address": {[]contract.Member{before}, []contract.Member{{Node: "a", NodeID: "1", Address: "127.0.0.2:8300", Alive: true}}},
		"ID":      {[]contract.Member{before}, []contract.Member{{Node: "a", NodeID: "2", Address: "127.0.0.1:8300", Alive: true}}},
		"new":     {nil, []contract.Member{{Node: "a", NodeID: "1", Address: "127.0.0.1:8300", Alive: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			r, m := &Registrar{opts: Options{Datacenter: "dc1"}}, kv.New()
			apply := func(cmds ...kv.Command) {
				t.Helper()
				for _, cmd := range cmds {
					if _, err := m.Apply(kv.AppendBatch(nil, cmd)); err != nil {
						t.Fatal(err)
					}
				}
			}
			apply(r.due(m, tc.registered, (*plan).deregister)...)
			own := before.Registration("dc1")
			own.NodeMeta["rack"] = "7"
			sync, err := kv.Register(&own)
			if err != nil {
				t.Fatal(err)
			}
			planned := r.due(m, tc.after, (*plan).deregister)
			apply(sync)
			apply(planned...)
			apply(r.due(m, tc.after, (*plan).deregister)...)

			node, _ := m.Catalog().Node("a")
			if left := r.due(m, tc.after, (*plan).deregister); node.Meta["rack"] != "7" || len(left) > 0 {
				t.Errorf("the node is %+v with %d changes due, want rack 7 and none", node, len(left))
			}
		})
	}
}

// A server is briefly absent while its store is replaced. The grace period keeps its node's sessions alive.
func TestRegistrarWaits(t *testing.T) {
	r, now := &Registrar{}, time.Now()
	for _, tc := range []struct {
		after time.Duration
		asked bool
		waits bool
	}{{0, true, true}, {50 * time.Second, true, true}, {55 * time.Second, false, false}, {70 * time.Second, true, true}, {129 * time.Second, true, true}, {131 * time.Second, true, false}} {
		waits := r.gracePeriod(now.Add(tc.after))
		if tc.asked && waits("b") != tc.waits {
			t.Errorf("after %v: %v", tc.after, !tc.waits)
		}
	}
}

// A gossip member cannot replace or remove another node by claiming its name or ID.
func TestGossipDoesNotUsurp(t *testing.T) {
	const serverID, webID, newID = "00000000-0000-4000-8000-00000000000a", "00000000-0000-4000-8000-00000000000b", "00000000-0000-4000-8000-00000000000c"
	servers := []contract.Member{{Node: "a", NodeID: serverID, Address: "127.0.0.1:8300", Voter: true, Alive: true}}
	member := func(name, id string, status gossip.Status) gossip.Member {
		return gossip.Member{Name: name, Address: "127.0.0.2:8300", Status: status, Tags: map[string]string{"role": "node", "id": id}}
	}
	for _, tc := range []struct {
		name    string
		web     gossip.Status
		claim   gossip.Member
		applied bool
	}{
		{"a new node", gossip.Alive, member("new", newID, gossip.Alive), true},
		{"a server's name", gossip.Alive, member("A", newID, gossip.Alive), false},
		{"a server's departure", gossip.Alive, member("a", newID, gossip.Left), false},
		{"a server's ID", gossip.Alive, member("new", serverID, gossip.Alive), false},
		{"a live node's ID", gossip.Alive, member("new", webID, gossip.Alive), false},
		{"a renamed node", gossip.Failed, member("new", webID, gossip.Alive), true},
	} {
		c := newCluster(t, machineWith(t, servers[0].Registration("dc1")), servers)
		for _, status := range []gossip.Status{gossip.Alive, tc.web} {
			c.pool.members = []gossip.Member{member("web", webID, status)}
			c.settle(time.Now())
		}
		c.pool.members = []gossip.Member{tc.claim}
		if _, writes := c.settle(time.Now()); writes > 0 != tc.applied {
			t.Errorf("%s: %d commands", tc.name, writes)
		}
	}
}

// Each case is a server that is no longer a member, with what is left of its node and its session.
func TestFormerServer(t *testing.T) {
	for _, tc := range []struct {
		name                       string
		status                     gossip.Status
		role                       string
		inGrace, expected, session bool
		want                       string
	}{
		{name: "it has left", status: gossip.Left, inGrace: true, expected: true, session: true, want: "services=0 sessions=0"},
		{name: "its store is being replaced", status: gossip.Alive, role: "consul", inGrace: true, want: "passing services=1 sessions=0"},
		{name: "it has failed", status: gossip.Failed, inGrace: true, expected: true, want: "critical services=1 sessions=0"},
		{name: "it is cut off", status: gossip.Failed, expected: true, session: true, want: "critical services=1 sessions=1"},
		{name: "an operator has removed it", session: true, want: "critical services=1 sessions=1"},
		{name: "and its sessions have ended", want: "services=0 sessions=0"},
		{name: "it is a client node now", status: gossip.Alive, role: "node", session: true, want: "passing services=0 sessions=1"},
	} {
		server := contract.Member{Node: "b", Address: "127.0.0.1:8300", Alive: true}
		c := newCluster(t, machineWith(t, server.Registration("dc1")), nil)
		if tc.session {
			c.createSession("b")
		}
		former := formerServers{
			member: func(string) gossip.Member {
				return gossip.Member{Status: tc.status, Tags: map[string]string{"role": tc.role}}
			},
			inGrace: func(string) bool { return tc.inGrace },
		}
		if tc.expected {
			former.expected = []contract.Server{{Name: "b"}}
		}
		r := &Registrar{}
		c.apply(r.due(c.state, nil, former.plan)...)
		got := fmt.Sprintf("%s services=%d sessions=%d", c.status("b"), len(c.state.Catalog().Service(contract.ServersName)), len(c.state.Sessions("b")))
		if again := r.due(c.state, nil, former.plan); strings.TrimSpace(got) != tc.want || len(again) > 0 {
			t.Errorf("%s: got %q and %d more commands, want %q", tc.name, got, len(again), tc.want)
		}
	}
}
