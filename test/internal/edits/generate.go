// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// An edit is a change of the configuration, while it is being generated and afterwards.
type edit struct {
	Config
	*source
	dead  string // the node whose machine is dead, if any
	text  []string
	reach reach
	// risky is set if the plan may refuse the edit even for a healthy cluster.
	risky bool
	// dared is set if it is meant to be refused. An unknown value would postpone that until the apply.
	dared bool
}

// reach is how much of the cluster an edit involves.
type reach int

const (
	needsQuorum reach = iota
	needsAll
	stopsServers
)

// source supplies random choices, and values that a sequence has not used yet.
type source struct {
	*rand.Rand
	serial    int
	scope     Scope
	publicKey string // of the provider
}

func (s *source) next() int {
	s.serial++
	return s.serial
}

func (s *source) oneIn(n int) bool { return s.IntN(n) == 0 }

func (s *source) pick(from []string) string { return from[s.IntN(len(from))] }

// A move is one kind of change. It does nothing if the configuration has no place for it.
type move struct {
	weight int
	only   Shape // empty for all shapes
	do     func(*edit)
}

// tolerant has the moves that must succeed while a machine is dead.
var tolerant = []move{
	{2, "", func(e *edit) {
		e.set("settings", map[string]any{"autopilot.last_contact_threshold": strconv.Itoa(300+e.next()) + "ms"})
	}},
	{2, "", func(e *edit) { e.add(Voter) }},
	{1, "", func(e *edit) { e.add(NonVoter) }},
	{2, "", func(e *edit) { e.add(Client) }},
	{4, "", (*edit).replaceDead},
	{2, "", (*edit).removeDead},
	{1, GCE, func(e *edit) { e.trigger("gce.labels.release") }},
	{1, GCE, func(e *edit) { e.trigger("gce.metadata.release") }},
}

// demanding has the moves that may need every machine.
var demanding = []move{
	{3, "", (*edit).removeSome},
	{4, "", (*edit).replaceSome},
	{3, "", (*edit).changeVote},
	{1, "", func(e *edit) { e.toggle("log.level", "debug", "warn") }},
	{1, "", func(e *edit) { e.trigger("tls.certificate_rotation") }},
	{2, "", func(e *edit) { e.trigger("tls.ca_rotation") }},
	{2, GCE, func(e *edit) { e.toggle("gce.firewall_by_service_account", true, false) }},
}

// disruptive has the moves that take servers out of service.
var disruptive = []move{
	{4, "", func(e *edit) { e.provision(Disconnect, Pause, Reconnect) }},
	{3, "", func(e *edit) { e.toggle("raft_logstore.wal.segment_size_mb", 32, 16) }},
	{1, "", (*edit).convert},
	{3, "", (*edit).upgrade},
	{2, "", (*edit).pin},
	{2, "", func(e *edit) { e.trigger("reboot_trigger") }},
	{1, "", func(e *edit) { e.trigger(e.ofNode("reboot_trigger")) }},
	{6, Foreign, (*edit).reimage},
	{2, GCE, func(e *edit) { e.trigger(e.ofNode("recreate_trigger")) }},
	{2, GCE, func(e *edit) { e.toggle("gce.machine_type", "n2-standard-4", "n2-standard-2") }},
	{2, GCE, func(e *edit) { e.toggle("gce.image", debian+"13", debian+"12") }},
	{4, GCE, func(e *edit) { e.toggle("gce.service_account", Accounts[0], Accounts[1]) }},
}

const debian = "projects/debian-cloud/global/images/family/debian-"

// generate makes up to three moves, and hides some values from the plan. completed is the configuration of the last apply
// that succeeded.
func (e *edit) generate(completed Config) {
	before := maps.Clone(e.Values)
	moves := 1
	if e.oneIn(3) {
		moves += 1 + e.IntN(2)
	}
	for len(e.text) < moves {
		switch {
		case e.scope == Everything && e.oneIn(2):
			group := wideMoves[e.IntN(len(wideMoves))]
			e.makeMove(group.moves, group.reach)
		case e.oneIn(4), e.dead != "" && e.oneIn(2):
			e.makeMove(tolerant, needsQuorum)
		case e.oneIn(2):
			e.makeMove(demanding, needsAll)
		default:
			e.makeMove(disruptive, stopsServers)
		}
	}
	if e.pinsMissingBuild(completed) {
		e.risky = true
	}
	if e.dared || !e.oneIn(3) {
		return
	}
	for _, path := range slices.Sorted(maps.Keys(e.Values)) {
		changed := fmt.Sprint(before[path]) != fmt.Sprint(e.Values[path])
		if (changed && !e.oneIn(4)) || e.oneIn(8) {
			e.Unknown = append(e.Unknown, path)
			e.describe("%s is unknown", path)
		}
	}
	if slices.Contains(e.Unknown, "binary_version") && e.reimagesServer(completed) {
		e.risky = true
	}
}

func (e *edit) makeMove(from []move, r reach) {
	var urn []move
	for _, m := range from {
		if m.only == "" || m.only == e.Shape {
			urn = append(urn, slices.Repeat([]move{m}, m.weight)...)
		}
	}
	made := len(e.text)
	urn[e.IntN(len(urn))].do(e)
	if len(e.text) > made {
		e.reach = max(e.reach, r)
	}
}

// canRevertTo reports whether nothing irreversible has been requested since c.
func (e *edit) canRevertTo(c Config) bool {
	for name, was := range c.AllNodes() {
		if n, stays := e.AllNodes()[name]; !stays || n.Machine != was.Machine {
			return false
		}
	}
	return e.Build == c.Build && e.Values["binary_version"] == c.Values["binary_version"]
}

func (e *edit) revertTo(c Config) {
	e.Config = c.clone()
	e.reach = needsAll
	e.describe("revert to the last completed configuration")
}

func (e *edit) describe(format string, args ...any) {
	e.text = append(e.text, fmt.Sprintf(format, args...))
}

func (e *edit) set(path string, value any) {
	e.Values[path] = value
	e.describe("%s = %v", path, value)
}

func (e *edit) trigger(path string) { e.set(path, e.secret()) }

func (e *edit) toggle(path string, first, second any) {
	if e.Values[path] == first {
		first = second
	}
	e.set(path, first)
}

func (e *edit) ofNode(attribute string, roles ...Role) string {
	return "nodes." + e.pick(e.Names(roles...)) + "." + attribute
}

func (e *edit) convert() {
	e.risky = true
	e.toggle(e.ofNode("raft_logstore.backend", Voter, NonVoter), "boltdb", "wal")
}

func (e *edit) upgrade() {
	e.Build++
	e.describe("the provider has build %d", e.Build)
}

// pin pins the version of the provider's binary. The provider is often upgraded afterwards, which must change nothing.
func (e *edit) pin() {
	e.set("binary_version", Version(e.Build))
	if e.oneIn(2) {
		e.upgrade()
	}
}

// pinsMissingBuild reports whether neither the provider nor a server is certain to have the pinned version.
func (e *edit) pinsMissingBuild(completed Config) bool {
	onProvider := e.version() == Version(e.Build)
	onServer := e.version() == completed.version() && !e.reimagesAll(completed, Voter, NonVoter)
	return !onProvider && !onServer
}

func (e *edit) provision(commands ...any) {
	commands = append(commands, ": "+e.secret())
	steps := []any{nest(map[string]any{"name": "tune", "shell.inline": commands})}
	if e.scope == Everything {
		steps = append(steps, e.secretSteps()...)
	}
	e.set("provision", steps)
}

// maxNodes keeps a sequence cheap.
const maxNodes = 6

func (e *edit) add(role Role) {
	if len(e.Nodes) >= maxNodes {
		return
	}
	host := e.next()
	name := e.pick([]string{"a", "b", "n"}) + strconv.Itoa(host) // rollouts are ordered by name
	e.Nodes[name] = Node{Role: role, Machine: Machine{Host: host}}
	e.describe("add %s %s", role, name)
}

func (e *edit) remove(name string) {
	e.describe("remove %s %s", e.Nodes[name].Role, name)
	delete(e.Nodes, name)
	maps.DeleteFunc(e.Values, func(path string, _ any) bool { return strings.HasPrefix(path, "nodes."+name+".") })
}

func (e *edit) replace(name string) {
	role := e.Nodes[name].Role
	e.remove(name)
	e.add(role)
}

func (e *edit) replaceDead() {
	if _, ok := e.Nodes[e.dead]; ok {
		e.replace(e.dead)
	}
}

func (e *edit) removeDead() {
	if _, ok := e.Nodes[e.dead]; ok && e.canSpare(e.dead) {
		e.remove(e.dead)
	}
}

// canSpare reports whether the generator takes a node's vote. It rarely goes below three voters, which tolerate no fault.
func (e *edit) canSpare(name string) bool {
	voters := len(e.Names(Voter))
	return e.Nodes[name].Role != Voter || voters > 3 || (voters > 1 && e.oneIn(3))
}

// some returns one or more nodes.
func (e *edit) some() []string {
	names := e.Names()
	e.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	count := 1
	if e.oneIn(2) {
		count += e.IntN(len(names))
	}
	e.risky = e.risky || count > 1 || len(e.text) > 0
	return names[:count]
}

func (e *edit) removeSome() {
	for _, name := range e.some() {
		if e.canSpare(name) {
			e.remove(name)
		}
	}
}

func (e *edit) replaceSome() {
	for _, name := range e.some() {
		e.replace(name)
	}
}

func (e *edit) changeVote() {
	name := e.pick(e.Names(Voter, NonVoter))
	if e.Nodes[e.dead].Role == Voter && e.oneIn(2) {
		name = e.dead
	}
	if !e.canSpare(name) {
		return
	}
	n := e.Nodes[name]
	n.Role = map[Role]Role{Voter: NonVoter, NonVoter: Voter}[n.Role]
	e.Nodes[name] = n
	e.describe("%s becomes a %s", name, n.Role)
}

// reimage has the other provider replace machines.
func (e *edit) reimage() {
	moves := e.oneIn(3)
	for _, name := range e.some() {
		n := e.Nodes[name]
		n.Machine.Image++
		if moves {
			n.Machine.Host = e.next()
		}
		e.Nodes[name] = n
		e.describe("%s gets a new machine at %s", name, n.Machine.Address())
	}
}
