// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

type fixedMembership struct{ alive, reaped string }

func (f fixedMembership) pool() *fakePool {
	p := &fakePool{reaped: f.reaped}
	for name := range strings.FieldsSeq(f.alive) {
		p.members = append(p.members, gossip.Member{Name: name, Status: gossip.Alive, Tags: map[string]string{"role": "consul"}})
	}
	return p
}

func machineWith(t testing.TB, all ...api.CatalogRegistration) *kv.StateMachine {
	t.Helper()
	m := kv.New()
	for _, r := range all {
		cmd, err := kv.Register(&r)
		if err == nil {
			_, err = m.Apply(kv.AppendBatch(nil, cmd))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func TestReaper(t *testing.T) {
	client := func(name string) api.CatalogRegistration {
		return ClientRegistration(&gossip.Member{Name: name, Address: "10.0.0.1:8300", Status: gossip.Alive}, "dc1")
	}
	m := machineWith(t, client("dead"), client("Late"), client("pruned"), api.CatalogRegistration{Node: "db", Address: "x"},
		api.CatalogRegistration{Node: "external", Address: "x", Check: &api.HealthCheck{CheckID: contract.SerfHealth, Name: "own", Status: api.HealthPassing}})
	servers := []contract.Member{{Node: "a", Alive: true}, {Node: "b", Alive: true}, {Node: "c"}}
	c, start := newCluster(t, m, servers), time.Now()
	for _, step := range []struct {
		second int
		pool   fixedMembership
		want   string
	}{
		{-999, fixedMembership{alive: "a"}, "db= dead=passing external=passing Late=passing pruned=passing"}, // cut off from gossip
		{0, fixedMembership{alive: "a b"}, "db= dead=passing external=passing Late=passing pruned=passing"},
		{44, fixedMembership{alive: "a b", reaped: "pruned"}, "db= dead=passing external=passing Late=passing"},
		{45, fixedMembership{alive: "a b Late"}, "db= dead=critical external=passing Late=passing"},
		{134, fixedMembership{alive: "a b Late"}, "db= dead=critical external=passing Late=passing"},
		{135, fixedMembership{alive: "a b"}, "db= external=passing Late=passing"},
	} {
		c.pool = step.pool.pool()
		c.settle(start.Add(time.Duration(step.second) * time.Second))
		var got []string
		for _, n := range m.Catalog().Nodes() {
			check, _ := SerfHealth(m.Catalog().ChecksOf(n.Node))
			got = append(got, n.Node+"="+check.Status)
		}
		if got := strings.Join(got, " "); got != step.want {
			t.Errorf("at %d s: got %s, want %s", step.second, got, step.want)
		}
	}
}

func TestConfirmedServers(t *testing.T) {
	server := func(name string, alive bool) contract.Member {
		return contract.Member{ID: name, Node: name, Address: "10.0.0.1:8300", Alive: alive}
	}
	quiet, failed := server("quiet", true), server("failed", false)
	m := machineWith(t, quiet.Registration("dc1"), failed.Registration("dc1"))
	assumed := []contract.Member{quiet, server("failed", true), server("left", true), server("back", true)}
	got := confirmedServers(m.Catalog(), assumed, func(id string) bool { return id == "back" })
	if diff := cmp.Diff([]contract.Member{quiet, failed, server("back", true)}, got); diff != "" {
		t.Error(diff)
	}
}

// createSession creates a session without checks.
func (c *cluster) createSession(node string) {
	c.t.Helper()
	c.apply(kv.NewSession(&kv.Session{ID: "00000000-0000-4000-8000-000000000001", Node: node, TTL: "10m", TTLValue: 10 * time.Minute}))
	if len(c.state.Sessions(node)) != 1 {
		c.t.Fatal("the session was not created")
	}
}

// Gossip forgets a failed node when the servers restart. Its sessions must last as if they had not.
func TestReaperKeepsSessions(t *testing.T) {
	node := ClientRegistration(&gossip.Member{Name: "cut-off", Address: "10.0.0.1:8300", Status: gossip.Alive}, "dc1")
	c, start := newCluster(t, machineWith(t, node), []contract.Member{{Node: "a", Alive: true}}), time.Now()
	c.pool = fixedMembership{alive: "a"}.pool()
	c.createSession("cut-off")
	c.settle(start) // the reaper begins in the second round
	for _, step := range []struct {
		after time.Duration
		want  string
	}{{0, api.HealthPassing}, {3 * time.Minute, api.HealthCritical}, {59 * time.Minute, api.HealthCritical}, {time.Hour, ""}} {
		c.settle(start.Add(step.after))
		if got := c.status("cut-off"); got != step.want {
			t.Errorf("after %v the node is %q, want %q", step.after, got, step.want)
		}
	}
}
