// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"fmt"
	"slices"
)

const (
	minServers = 3
	maxServers = 5
	zoneCount  = 3
)

// A Node is a server, named s1, s2 and so on, or one of the client nodes c1 and c2.
type Node struct {
	Name   string
	Server bool
	// Host numbers the node's machine. No two nodes ever use the same one.
	Host int
	// Seed marks the server that bootstraps a cluster alone, and Scripted a node that a script joins.
	Seed, Scripted bool
	// Old means that Holdfast runs its latest release on this node.
	Old bool
	// Upgraded marks a client node that ran that release until an upgrade.
	Upgraded bool
}

// A Layout is the nodes that should exist between two steps.
type Layout struct {
	// Servers are ordered from the oldest to the newest.
	Servers, Clients []Node
	// Hosts counts the machines that were used so far.
	Hosts int

	sequence Sequence
	named    int // how many servers there have been
}

// Start returns the layout before the first step.
func (s Sequence) Start() Layout {
	l := Layout{sequence: s}
	scripted := s.Discovery == Script
	for i := range minServers {
		l.addServer(Node{Seed: s.Discovery == Seed && i == 0, Scripted: scripted, Old: s.upgrades()})
	}
	for _, name := range []string{"c1", "c2"} {
		l.Clients = append(l.Clients, Node{Name: name, Host: l.Hosts, Scripted: scripted, Old: s.upgrades() || s.OldClients})
		l.Hosts++
	}
	return l
}

// End returns the layout after the last step.
func (s Sequence) End() Layout {
	l := s.Start()
	for _, step := range s.Steps {
		l = l.After(step)
	}
	return l
}

func (l *Layout) addServer(n Node) {
	l.named++
	n.Name = fmt.Sprintf("s%d", l.named)
	n.Server = true
	n.Host = l.Hosts
	l.Hosts++
	l.Servers = append(l.Servers, n)
}

// Nodes returns the servers, and then the client nodes.
func (l Layout) Nodes() []Node { return slices.Concat(l.Servers, l.Clients) }

// Node returns the node with a name, or the zero value.
func (l Layout) Node(name string) Node {
	for _, n := range l.Nodes() {
		if n.Name == name {
			return n
		}
	}
	return Node{}
}

// zones returns the servers of each zone. They are spread evenly.
func (l Layout) zones() (zones [zoneCount][]Node) {
	for i, n := range l.Servers {
		zones[i%zoneCount] = append(zones[i%zoneCount], n)
	}
	return zones
}

// After returns the layout that a step leads to.
func (l Layout) After(step Step) Layout {
	l.Servers = slices.Clone(l.Servers)
	l.Clients = slices.Clone(l.Clients)
	if slices.Contains([]Verb{Add, Join, Replace}, step.Verb) {
		l.addServer(Node{Scripted: step.Verb == Join || l.sequence.Discovery == Script})
	}
	if step.Verb == Remove || step.Verb == Replace {
		l.Servers = slices.DeleteFunc(l.Servers, func(n Node) bool { return n.Name == step.Node })
	}
	for _, nodes := range [][]Node{l.Servers, l.Clients} {
		for i := range nodes {
			n := &nodes[i]
			if step.Verb == Move && n.Name == step.Node {
				n.Host = l.Hosts
				l.Hosts++
			}
			if step.Verb == Upgrade {
				n.Upgraded = n.Upgraded || (n.Old && !n.Server && !l.sequence.OldClients)
				n.Old = !n.Server && l.sequence.OldClients
			}
		}
	}
	return l
}

// possible returns the steps that can follow, without their durations. The latest release cannot be fixed any more, so until
// the upgrade they only restart and move its servers. The seed is never removed, because a rebuild needs it.
func (l Layout) possible() []Step {
	if l.Servers[0].Old {
		steps := []Step{{Verb: Upgrade}}
		for _, n := range l.Servers {
			steps = append(steps, Step{Verb: Restart, Node: n.Name}, Step{Verb: Move, Node: n.Name})
		}
		return steps
	}
	steps := []Step{{Verb: Rebuild}, {Verb: Blackout}}
	on := func(node string, verbs ...Verb) {
		for _, verb := range verbs {
			steps = append(steps, Step{Verb: verb, Node: node})
		}
	}
	if len(l.Servers) < maxServers {
		on("", Add, Join)
	}
	if len(l.Servers)%2 == 1 { // one zone would have half of four servers
		on("", Zones)
	}
	on(Leader, Restart, Kill, Pause, Leave, Cut)
	for _, n := range l.Servers {
		on(n.Name, Restart, Kill, Pause, Leave, Move, Wipe, Cut)
		switch {
		case n.Seed:
			steps = append(steps, Step{Verb: Wipe, Node: n.Name, Without: Peers})
		case len(l.Servers) > minServers:
			on(n.Name, Replace, Remove)
		default:
			on(n.Name, Replace)
		}
	}
	for _, n := range l.Clients {
		on(n.Name, Move, Reboot, Cut)
		steps = append(steps, Step{Verb: Reboot, Node: n.Name, Without: l.Servers[0].Name})
	}
	return steps
}
