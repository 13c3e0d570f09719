// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// A Machine is one that is not ready for the next switch.
type Machine struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
	// lagging means that the reason may pass within seconds, and flapping that it is the status of a service.
	lagging, flapping bool
}

// A survey is what both clusters know of the machines.
type survey struct {
	consul, holdfast []migrateproto.Agent
	// sessions are Consul's.
	sessions []api.Session
	// gossipOnly means that Consul's catalog was not read, so that its sessions and services are unknown.
	gossipOnly bool
}

// alive returns the live agents by name. Both products ignore the case of a name.
func alive(agents []migrateproto.Agent) map[string]*migrateproto.Agent {
	all := map[string]*migrateproto.Agent{}
	for i := range agents {
		if agents[i].Alive {
			all[strings.ToLower(agents[i].Node)] = &agents[i]
		}
	}
	return all
}

// machines counts the live client agents of Consul.
func (s *survey) machines() (n int) {
	for _, agent := range alive(s.consul) {
		if !agent.Server {
			n++
		}
	}
	return n
}

// remaining returns the machines that prevent the next switch in a phase, by name.
func (s *survey) remaining(phase migrateproto.Phase) []Machine {
	agents, nodes := alive(s.consul), alive(s.holdfast)
	hasSession := map[string]bool{}
	for i := range s.sessions {
		if session := &s.sessions[i]; !migrate.IsStandIn(session) {
			hasSession[strings.ToLower(session.Node)] = true
		}
	}
	names := maps.Clone(nodes)
	maps.Copy(names, agents)
	all := []Machine{}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		m := unfitToReturn(agents[name], nodes[name])
		if phase.ServedByConsul() {
			m = unprepared(agents[name], nodes[name], hasSession[name], !s.gossipOnly)
		}
		if m.Reason != "" {
			m.Node = names[name].Node
			all = append(all, m)
		}
	}
	return all
}

// unprepared returns why a machine cannot switch to Holdfast. agent and node are nil unless they are alive.
func unprepared(agent, node *migrateproto.Agent, hasSession, compareHealth bool) Machine {
	switch {
	case agent == nil, agent.Server && len(agent.Healthy) == 0 && !hasSession:
		return Machine{}
	case agent.Server:
		return Machine{Reason: "it is a server of Consul with services or sessions: move them to a client agent"}
	case node == nil:
		return Machine{Reason: "no client node with its name is alive"}
	case node.Problem != "":
		return Machine{Reason: node.Problem, lagging: true}
	case node.ServedBy != migrateproto.Consul:
		return Machine{Reason: "its client node has not adopted the agent's state: check consul_agent and the node's log", lagging: true}
	case node.Release == "": // with 0.6.0, DNS would fail under the fence
		return Machine{Reason: "its client node or a server runs Holdfast 0.6.0: upgrade them"}
	case !compareHealth:
		return Machine{}
	}
	ids := maps.Clone(node.Healthy)
	if ids == nil {
		ids = map[string]bool{}
	}
	maps.Copy(ids, agent.Healthy)
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		if agent.Healthy[id] != node.Healthy[id] {
			return Machine{Reason: fmt.Sprintf("its service %.80q is healthy in only one catalog, perhaps because its token is newer than the last copy", id), lagging: true, flapping: true}
		}
	}
	return Machine{}
}

// unfitToReturn is like unprepared, for the way back. A node that has missed the switch, and the clients that bypass one,
// would use Consul during the copy.
func unfitToReturn(agent, node *migrateproto.Agent) Machine {
	switch {
	case agent != nil && agent.Server, agent == nil && node.Server:
		return Machine{}
	case agent == nil:
		return Machine{Reason: "no agent of Consul with its name is alive"}
	case node == nil:
		return Machine{Reason: "no client node with its name is alive"}
	case node.Problem != "":
		return Machine{Reason: node.Problem, lagging: true}
	case node.ServedBy != migrateproto.Holdfast:
		return Machine{Reason: "its client node has not reported the switch, or still waits for Consul to answer a write: if this lasts, check consul_agent and the node's log", lagging: true}
	}
	return Machine{}
}

// persisting returns the machines that remain for the same reason as before. A service that keeps changing its status differs
// between the catalogs now and then, which must not prevent a switch for ever.
func persisting(before, now []Machine) []Machine {
	return slices.DeleteFunc(slices.Clone(now), func(m Machine) bool { return m.flapping && !slices.Contains(before, m) })
}

// mayPass reports whether waiting may help.
func mayPass(remaining []Machine) bool {
	return !slices.ContainsFunc(remaining, func(m Machine) bool { return !m.lagging })
}
