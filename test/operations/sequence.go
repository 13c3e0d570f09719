// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"fmt"
	"slices"
	"strings"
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
)

var verbs = []Verb{Restart, Kill, Pause, Leave, Add, Join, Remove, Replace, Move, Wipe, Rebuild, Upgrade, Reboot}

// Leader stands for the server that leads when a step begins.
const Leader = "leader"

// Peers stands for the other nodes. A seed that is wiped without them acknowledges a write before they can reach it.
const Peers = "peers"

// A Step is one operation. Its text is "VERB [NODE] [without SERVER]".
type Step struct {
	Verb Verb
	Node string
	// Without names a server that is down during a reboot, or is Peers.
	Without string
}

func (s Step) String() string {
	text := strings.TrimSpace(string(s.Verb) + " " + s.Node)
	if s.Without != "" {
		text += " without " + s.Without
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
	for step := range strings.SplitSeq(steps, ",") {
		step, without, _ := strings.Cut(strings.TrimSpace(step), " without ")
		verb, node, _ := strings.Cut(step, " ")
		if verb != "" {
			s.Steps = append(s.Steps, Step{Verb: Verb(verb), Node: node, Without: without})
		}
	}
	layout := s.Start()
	for _, step := range s.Steps {
		if possible := layout.possible(); !slices.Contains(possible, step) {
			return Sequence{}, fmt.Errorf("the step %q is not possible at its place; these are: %v", step, possible)
		}
		layout = layout.After(step)
	}
	return s, nil
}
