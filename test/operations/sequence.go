// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A Verb is a kind of step.
type Verb string

// The verbs. A machine that is given up drops all packets from then on.
const (
	// Form starts the cluster. It is the implicit first step of every sequence.
	Form Verb = "form"

	Restart Verb = "restart" // a server gets SIGTERM, and starts again
	Kill    Verb = "kill"    // a server gets SIGKILL, and starts again once the others have noticed
	Pause   Verb = "pause"   // a server is frozen until the others have noticed
	Leave   Verb = "leave"   // a server runs consul leave, and starts again once the others have noticed
	Add     Verb = "add"     // a new server starts
	Join    Verb = "join"    // a new server starts without retry_join, and a script joins it
	Remove  Verb = "remove"  // a server gets SIGTERM, and its machine is given up
	Replace Verb = "replace" // a new server starts, and then the machine of an old one is given up without notice
	Move    Verb = "move"    // a node returns with its data at a new address
	Wipe    Verb = "wipe"    // a server is killed, and returns with an empty volume
	Rebuild Verb = "rebuild" // all servers are wiped together, and a backup is restored
	Upgrade Verb = "upgrade" // all nodes restart in turn with the new version; until then they run the latest release
	Reboot  Verb = "reboot"  // a client node is killed and starts again, possibly while a server is down

	Cut      Verb = "cut"      // a node keeps running, but its machine drops all packets
	Blackout Verb = "blackout" // the machines of all servers lose power together
	Zones    Verb = "zones"    // the servers of three zones reboot in turn; a script waits for readiness and autopilot's health
)

var verbs = []Verb{Restart, Kill, Pause, Leave, Add, Join, Remove, Replace, Move, Wipe, Rebuild, Upgrade, Reboot, Cut, Blackout, Zones}

// needsDuration reports whether a step of this kind must say how long it lasts.
func (v Verb) needsDuration() bool { return v == Cut || v == Blackout || v == Zones }

// takesDuration reports whether it may.
func (v Verb) takesDuration() bool { return v.needsDuration() || v == Kill || v == Pause }

// Leader stands for the server that leads when a step begins.
const Leader = "leader"

// Peers stands for the other nodes. A seed that is wiped without them acknowledges a write before they can reach it.
const Peers = "peers"

// A Step is one operation. Its text is "VERB [NODE] [without SERVER] [for DURATION]".
type Step struct {
	Verb Verb
	Node string
	// Without names a server that is down during a reboot, or is Peers.
	Without string
	// For is how long the nodes are away at least. It replaces the wait until the others have noticed.
	For time.Duration
}

// lasting is the duration from which applications must be served before the absent servers return.
const lasting = 20 * time.Second

func (s Step) String() string {
	text := strings.TrimSpace(string(s.Verb) + " " + s.Node)
	if s.Without != "" {
		text += " without " + s.Without
	}
	if s.For != 0 {
		text += fmt.Sprintf(" for %gs", s.For.Seconds())
	}
	return text
}

// A Discovery is how nodes find each other. A node's file has the addresses that were current at its last start.
type Discovery string

// The kinds of discovery. Except with Seed, every server has bootstrap_expect = 3.
const (
	ListAll Discovery = "list-all" // retry_join has all servers
	ListOne Discovery = "list-one" // retry_join has the oldest other server
	Seed    Discovery = "seed"     // the same, but the first server has bootstrap_expect = 1 and no retry_join
	Script  Discovery = "script"   // no node has retry_join, and a script runs consul join
)

var discoveries = []Discovery{ListAll, ListOne, Seed, Script}

// A Sequence is a cluster of three servers and two client nodes, and what is done to it. Its text is
// "DISCOVERY [secure] [old-clients]: STEP, STEP".
type Sequence struct {
	Discovery Discovery
	// Secure enables TLS on all ports, a gossip key, and ACLs that deny by default.
	Secure bool
	// OldClients keeps Holdfast's client nodes on the latest release.
	OldClients bool
	Steps      []Step
}

func (s Sequence) String() string {
	head := string(s.Discovery)
	if s.Secure {
		head += " secure"
	}
	if s.OldClients {
		head += " old-clients"
	}
	var steps []string
	for _, step := range s.Steps {
		steps = append(steps, step.String())
	}
	return head + ": " + strings.Join(steps, ", ")
}

// upgrades reports whether the cluster starts on the latest release.
func (s Sequence) upgrades() bool { return slices.Contains(s.Steps, Step{Verb: Upgrade}) }

// rebootsSlowly reports whether a zone is away for long enough that its servers may have to earn their votes again.
func (s Sequence) rebootsSlowly() bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool { return step.Verb == Zones && step.For >= lasting })
}

// Parse reads the text of a sequence, and checks that each step is possible.
func Parse(text string) (Sequence, error) {
	head, steps, _ := strings.Cut(text, ":")
	var s Sequence
	for word := range strings.FieldsSeq(head) {
		switch {
		case word == "secure":
			s.Secure = true
		case word == "old-clients":
			s.OldClients = true
		case slices.Contains(discoveries, Discovery(word)):
			s.Discovery = Discovery(word)
		default:
			return Sequence{}, fmt.Errorf("%q is not secure, old-clients or one of %v", word, discoveries)
		}
	}
	if s.Discovery == "" {
		return Sequence{}, fmt.Errorf("a sequence must start with one of %v", discoveries)
	}
	for text := range strings.SplitSeq(steps, ",") {
		step, err := parseStep(strings.TrimSpace(text))
		if err != nil {
			return Sequence{}, err
		}
		if step.Verb != "" {
			s.Steps = append(s.Steps, step)
		}
	}
	layout := s.Start()
	for _, step := range s.Steps {
		step.For = 0
		if possible := layout.possible(); !slices.Contains(possible, step) {
			return Sequence{}, fmt.Errorf("the step %q is not possible at its place; these are: %v", step, possible)
		}
		layout = layout.After(step)
	}
	return s, nil
}

func parseStep(text string) (Step, error) {
	rest, duration, timed := strings.Cut(text, " for ")
	rest, without, _ := strings.Cut(rest, " without ")
	verb, node, _ := strings.Cut(rest, " ")
	step := Step{Verb: Verb(verb), Node: node, Without: without}
	switch {
	case !timed && step.Verb.needsDuration():
		return Step{}, fmt.Errorf("the step %q needs a duration, such as \"for 30s\"", text)
	case !timed:
		return step, nil
	case !step.Verb.takesDuration():
		return Step{}, fmt.Errorf("the step %q takes no duration", text)
	}
	var err error
	step.For, err = time.ParseDuration(duration)
	if err != nil || step.For <= 0 {
		return Step{}, fmt.Errorf("the step %q needs a positive duration, such as \"for 30s\"", text)
	}
	return step, nil
}
