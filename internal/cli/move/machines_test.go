// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

func TestRemaining(t *testing.T) {
	t.Parallel()
	type agents = []migrateproto.Agent
	web := map[string]bool{"web": true}
	agent := migrateproto.Agent{Node: "Web-1", Alive: true, Healthy: web}
	server := migrateproto.Agent{Node: "web-1", Alive: true, Server: true}
	node := func(change func(*migrateproto.Agent)) agents {
		n := migrateproto.Agent{Node: "web-1", Alive: true, Healthy: web, ServedBy: migrateproto.Consul, Release: "8"}
		change(&n)
		return agents{n}
	}
	prepared := node(func(*migrateproto.Agent) {})
	switched := node(func(n *migrateproto.Agent) { n.ServedBy = migrateproto.Holdfast })
	session := []api.Session{{Node: "WEB-1"}}
	for _, tc := range []struct {
		name   string
		back   bool
		survey survey
		want   string
	}{
		{name: "prepared", survey: survey{consul: agents{agent}, holdfast: prepared, sessions: session}},
		{name: "no node", survey: survey{consul: agents{agent}}, want: "no client node"},
		{name: "dead node", survey: survey{consul: agents{agent}, holdfast: node(func(n *migrateproto.Agent) { n.Alive = false })}, want: "no client node"},
		{name: "dead agent", survey: survey{consul: agents{{Node: "web-1"}}}},
		{name: "ordinary node", survey: survey{consul: agents{agent}, holdfast: node(func(n *migrateproto.Agent) { n.ServedBy = "" })}, want: "not adopted"},
		{name: "node that has not returned", survey: survey{consul: agents{agent}, holdfast: switched}, want: "not adopted"},
		{name: "old node", survey: survey{consul: agents{agent}, holdfast: node(func(n *migrateproto.Agent) { n.Release = "" })}, want: "0.6.0"},
		{name: "problem", survey: survey{consul: agents{agent}, holdfast: node(func(n *migrateproto.Agent) { n.Problem = "bypassed" })}, want: "bypassed"},
		{name: "missing service", survey: survey{consul: agents{agent}, holdfast: node(func(n *migrateproto.Agent) { n.Healthy = nil })}, want: `"web"`},
		{name: "maintenance only in Consul", survey: survey{consul: agents{{Node: "web-1", Alive: true, Healthy: map[string]bool{"web": false}}}, holdfast: prepared}, want: `"web"`},
		{name: "fenced", survey: survey{consul: agents{{Node: "web-1", Alive: true}}, holdfast: prepared, gossipOnly: true}},
		{name: "server", survey: survey{consul: agents{server}}},
		{name: "server with a session", survey: survey{consul: agents{server}, sessions: session}, want: "server of Consul"},
		{name: "server with a stand-in", survey: survey{consul: agents{server}, sessions: []api.Session{{Node: "web-1", Name: "holdfast stand-in for 1"}}}},
		{name: "back", back: true, survey: survey{consul: agents{agent}, holdfast: switched, sessions: session}},
		{name: "back without the redirect", back: true, want: "bypassed", survey: survey{consul: agents{agent}, holdfast: node(func(n *migrateproto.Agent) {
			n.ServedBy, n.Problem = migrateproto.Holdfast, "bypassed"
		})}},
		{name: "back after a missed switch", back: true, survey: survey{consul: agents{agent}, holdfast: prepared}, want: "has not reported"},
		{name: "back without an agent", back: true, survey: survey{holdfast: switched}, want: "no agent"},
		{name: "back without a node", back: true, survey: survey{consul: agents{agent}}, want: "no client node"},
		{name: "back with a server of Holdfast", back: true, survey: survey{holdfast: agents{server}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			phase := migrateproto.Preparing
			if tc.back {
				phase = migrateproto.Switched
			}
			got := tc.survey.remaining(phase)
			if tc.want == "" && len(got) != 0 || tc.want != "" && (len(got) != 1 || !strings.Contains(got[0].Reason, tc.want)) {
				t.Errorf("got %+v, want a reason with %q", got, tc.want)
			}
		})
	}
}

func TestOnlyAFlappingServiceIsForgiven(t *testing.T) {
	t.Parallel()
	stuck := Machine{Node: "a", Reason: "web", lagging: true, flapping: true}
	flapped := Machine{Node: "b", Reason: "api", lagging: true, flapping: true}
	died := Machine{Node: "c", Reason: "dead"}
	got := persisting([]Machine{stuck}, []Machine{stuck, flapped, died})
	if len(got) != 2 || got[0] != stuck || got[1] != died {
		t.Errorf("got %+v", got)
	}
	if mayPass(got) || !mayPass(got[:1]) {
		t.Error("waiting helps only while every reason may pass")
	}
}
