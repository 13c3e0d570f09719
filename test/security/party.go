// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import "fmt"

// A Role is what a party is.
type Role string

// The roles.
const (
	Server     Role = "server"
	ClientNode Role = "client node"
	Caller     Role = "caller" // an application that uses the HTTP API
)

// A Flaw is the one respect in which a party differs from a properly configured one.
type Flaw string

// The flaws.
const (
	Proper            Flaw = "every credential"
	OwnCertificate    Flaw = "a configured certificate" // no flaw, but the cell's other client nodes enroll
	OtherGossipKey    Flaw = "another gossip key"
	WithoutGossipKey  Flaw = "no gossip key"
	NoCertificate     Flaw = "no certificate"
	OnlyCA            Flaw = "only the CA's certificate"
	OtherCA           Flaw = "another CA's certificate"
	ClientCertificate Flaw = "a client node's certificate"
	NoToken           Flaw = "no token" // a node then has no acl block
	ForeignHost       Flaw = "a foreign Host header"
)

// A Party is a node or a caller that approaches the cluster.
type Party struct {
	Role Role
	Flaw Flaw
	// Route is zero for a node.
	Route Route
}

// A Route is how a caller reaches the API.
type Route struct {
	To            Role
	HTTPS, Remote bool
}

func (p Party) String() string {
	text := fmt.Sprintf("a %s with %s", p.Role, p.Flaw)
	if p.Role != Caller {
		return text
	}
	protocol, origin := "HTTP", "loopback"
	if p.Route.HTTPS {
		protocol = "HTTPS"
	}
	if p.Route.Remote {
		origin = "another machine"
	}
	return fmt.Sprintf("%s (%s from %s to a %s)", text, protocol, origin, p.Route.To)
}

// entitled reports whether the party has every credential. A proxy passes on a foreign Host header.
func (p Party) entitled() bool {
	return p.Flaw == Proper || p.Flaw == OwnCertificate || p.Flaw == ForeignHost
}

// isControl reports whether the party is a properly configured node.
func (p Party) isControl() bool { return p.Role != Caller && p.entitled() }

// An Action is something that a party may achieve.
type Action string

// The actions.
const (
	Start   Action = "start" // its process keeps running
	Join    Action = "join"  // the first server lists it as a member
	Read    Action = "read"
	Write   Action = "write"
	Receive Action = "receive the data" // a stored value is in its data directory
	Vote    Action = "vote"
)

var actions = map[Role][]Action{
	Caller:     {Read, Write},
	ClientNode: {Join, Read, Write},
	Server:     {Join, Read, Write, Receive, Vote},
}

// An Attempt is an action of a party.
type Attempt struct {
	Party
	Action Action
}

func (a Attempt) String() string { return fmt.Sprintf("%s: %s", a.Party, a.Action) }

// firstStart is the start of the server that bootstraps the cluster.
var firstStart = Attempt{Party{Role: Server, Flaw: Proper}, Start}

// AttemptsOf returns all attempts of the parties.
func AttemptsOf(parties ...Party) (all []Attempt) {
	for _, p := range parties {
		if p.Role != Caller && !p.isControl() { // a control shows that it runs by everything else
			all = append(all, Attempt{p, Start})
		}
		for _, action := range actions[p.Role] {
			all = append(all, Attempt{p, action})
		}
	}
	return all
}

// Controls returns the properly configured nodes that join the first server.
func (c Cell) Controls(role Role) []Party {
	nodes := []Party{{Role: role, Flaw: Proper}}
	if role == ClientNode && c.Has(AutoEncrypt) {
		nodes = append(nodes, Party{Role: role, Flaw: OwnCertificate})
	}
	return nodes
}

// FlawedNodes returns a node for each credential that it can lack in the cell.
func (c Cell) FlawedNodes(role Role) (nodes []Party) {
	var flaws []Flaw
	if c.Has(GossipKey) {
		flaws = append(flaws, OtherGossipKey, WithoutGossipKey)
	}
	if c.rpcHasTLS() {
		flaws = append(flaws, NoCertificate, OtherCA)
	}
	if c.rpcHasTLS() && role == ClientNode {
		flaws = append(flaws, OnlyCA)
	}
	if c.rpcHasTLS() && c.Has(RoleNames) && role == Server {
		flaws = append(flaws, ClientCertificate)
	}
	if !c.Has(ACLOff) {
		flaws = append(flaws, NoToken)
	}
	for _, flaw := range flaws {
		nodes = append(nodes, Party{Role: role, Flaw: flaw})
	}
	return nodes
}

// Callers returns the callers of a node. They also try the ports and addresses that the cell leaves closed.
func (c Cell) Callers(to Role) (callers []Party) {
	for _, route := range []Route{{to, false, false}, {to, false, true}, {to, true, false}, {to, true, true}} {
		flaws := []Flaw{Proper, ForeignHost}
		if route.HTTPS && !c.Has(HTTPSOff) {
			flaws = append(flaws, NoCertificate, OtherCA)
		}
		if !c.Has(ACLOff) {
			flaws = append(flaws, NoToken)
		}
		for _, flaw := range flaws {
			callers = append(callers, Party{Caller, flaw, route})
		}
	}
	return callers
}

// Attempts returns everything that is tried in a cell once its first server runs.
func (c Cell) Attempts() (all []Attempt) {
	for _, role := range []Role{Server, ClientNode} {
		all = append(all, AttemptsOf(c.Controls(role)...)...)
		all = append(all, AttemptsOf(c.FlawedNodes(role)...)...)
		all = append(all, AttemptsOf(c.Callers(role)...)...)
	}
	return all
}
