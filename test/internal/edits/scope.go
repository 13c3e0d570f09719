// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"maps"
	"slices"
	"strings"
)

// Scope selects what a sequence does.
type Scope int

// The scopes.
const (
	// Rollouts changes only members, engines and machines. Regression tests rely on what its seeds generate.
	Rollouts Scope = iota
	// Everything also makes the moves of this file, follows advice, and loses the state.
	Everything
)

// wideMoves has the moves that only Everything makes.
var wideMoves = []struct {
	reach reach
	moves []move
}{
	{needsQuorum, []move{
		{1, "", (*edit).addKey},
		{2, "", (*edit).changeKey},
		{1, "", (*edit).removeKey},
		{2, "", (*edit).changePrefix},
		{3, "", (*edit).addToPool},
		{3, "", (*edit).rollPool},
		{2, "", (*edit).removeFromPool},
	}},
	{needsAll, []move{
		{2, GCE, func(e *edit) { e.setStore("disk.size_gb", 20+e.IntN(10)) }},
		{1, GCE, func(e *edit) { e.setStore("disk.size_gb", 10) }},
		{1, SSH, func(e *edit) { e.setStore("disk.size_gb", 5+e.IntN(5)) }},
		{1, GCE, func(e *edit) { e.toggle("side_disk.size_gb", 30, 25) }},
		{1, GCE, func(e *edit) { e.toggle("side_disk.type", "ssd", nil) }},
		{2, GCE, (*edit).changeDiskType},
		{2, GCE, func(e *edit) { e.toggle("gce.public_key", e.publicKey+"\n"+otherKey, e.publicKey) }},
		{1, GCE, func(e *edit) { e.toggle("gce.user", Users[1], Users[0]) }},
		{2, SSH, func(e *edit) { e.toggle("ssh.user", Users[1], Users[0]) }},
		{1, Foreign, func(e *edit) { e.toggle(e.ofNode("user"), Users[1], Users[0]) }},
		{2, GCE, func(e *edit) { e.dare("gce.public_key", otherKey) }},
		{1, "", func(e *edit) { e.dare("datacenter", "other") }},
		{1, "", (*edit).changeRole},
	}},
	{stopsServers, []move{
		{3, "", (*edit).plantSecrets},
		{1, "", (*edit).changeGossipKey},
		{2, GCE, func(e *edit) { e.dare(e.ofNode("machine_type", Voter), "n4-standard-2") }},
	}},
}

// Users can log in to the machines that Holdfast does not create.
var Users = []string{"ops", "deploy"}

// otherKey is a public key whose private key the provider lacks.
const otherKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g"

// furnish adds secrets and dependent resources to an initial configuration.
func (e *edit) furnish() {
	e.Dependents = map[string]map[string]any{}
	e.PoolNodes = map[string]Node{}
	e.addToPool()
	e.addKey()
	e.changePrefix()
	e.plantSecrets()
}

// dare sets a value that the plan is likely to refuse.
func (e *edit) dare(path string, value any) {
	e.risky = true
	e.dared = true
	e.set(path, value)
}

// Store returns the attributes of the only store, by their paths.
func (c Config) Store() map[string]any {
	stores, _ := c.Values["stores"].([]any)
	flat := map[string]any{}
	flatten(flat, nil, stores[0])
	return flat
}

// flatten is the inverse of nest.
func flatten(into map[string]any, path []string, value any) {
	object, ok := value.(map[string]any)
	if !ok {
		into[strings.Join(path, ".")] = value
	}
	for key, child := range object {
		flatten(into, append(slices.Clone(path), key), child)
	}
}

// WithStore returns the value of stores with one attribute changed.
func (c Config) WithStore(path string, value any) []any {
	store := c.Store()
	store[path] = value
	return []any{nest(store)}
}

func (e *edit) setStore(path string, value any) { e.set("stores", e.WithStore(path, value)) }

// changeDiskType also replaces one server, which then has the new type.
func (e *edit) changeDiskType() {
	e.risky = e.risky || len(e.text) > 0
	var kind any
	if e.Store()["disk.type"] == nil {
		kind = "ssd"
	}
	e.setStore("disk.type", kind)
	e.replace(e.pick(e.Names(Voter)))
}

// changeRole turns a client node into a server, or a non-voter into a client node.
func (e *edit) changeRole() {
	names := e.Names(Client, NonVoter)
	if len(names) == 0 {
		return
	}
	name := e.pick(names)
	n := e.Nodes[name]
	n.Role = map[Role]Role{Client: NonVoter, NonVoter: Client}[n.Role]
	e.Config = e.withNode(name, Config{})
	e.Nodes[name] = n
	e.risky = true
	e.dared = true
	e.describe("%s becomes a %s", name, n.Role)
}

// withNode returns a copy of c that configures a node as other does, or lacks it as other does.
func (c Config) withNode(name string, other Config) Config {
	c = c.withValues("nodes."+name+".", other)
	delete(c.Nodes, name)
	if n, ok := other.Nodes[name]; ok {
		c.Nodes[name] = n
	}
	return c
}

// withValues returns a copy of c in which the values whose paths have a prefix are those of other.
func (c Config) withValues(prefix string, other Config) Config {
	c = c.clone()
	maps.DeleteFunc(c.Values, func(path string, _ any) bool { return strings.HasPrefix(path, prefix) })
	for path, value := range other.Values {
		if strings.HasPrefix(path, prefix) {
			c.Values[path] = value
		}
	}
	return c
}
