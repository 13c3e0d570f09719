// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"slices"
)

// Stage is a part of an apply. Stages run in the order of their values, and a plan lists its operations in that order.
type Stage int

// The stages of an apply. Package run has one executor for each.
const (
	StageMachines Stage = iota
	StageCertificates
	StageLeave
	StageRepair
	StageSpecs
	StageReady
	StageRestart
	StageReboot
	StageSoak
	StageLevel
	StageRestore
	StageSettings
	StageNarrow
	// Stages is the number of stages.
	Stages
)

// Kind is what an operation does. The values appear in JSON output and in Terraform's private state.
type Kind string

// The kinds of operations. A new kind needs an entry in stages.
const (
	KindStartAgent   Kind = "start-agent"
	KindUpgrade      Kind = "upgrade"
	KindPlatform     Kind = "platform" // a change of machines, disks or firewall rules
	KindCreate       Kind = "create"
	KindRotateCA     Kind = "rotate-ca"
	KindLeave        Kind = "leave"
	KindReplaceStore Kind = "replace-store"
	KindSpec         Kind = "spec"
	KindHost         Kind = "host"         // a change that an agent makes to its host
	KindUpgradeData  Kind = "upgrade-data" // engines do it when they start
	KindStartEngine  Kind = "start-engine"
	KindRestartHung  Kind = "restart-hung" // not gated: the engine serves nothing, and the others may need it for a quorum
	KindMove         Kind = "move"         // several servers get new addresses; not gated for a server without a leader
	KindJoin         Kind = "join"
	KindProvision    Kind = "provision" // provisioning steps on a node that is already set up
	KindWait         Kind = "wait"
	KindRestart      Kind = "restart"
	KindConvert      Kind = "convert"
	KindReboot       Kind = "reboot"
	KindNarrow       Kind = "narrow" // firewall rules and network tags drop what only the old configuration needed
	KindRaiseLevel   Kind = "raise-level"
	KindSetting      Kind = "setting"
	KindRestore      Kind = "restore"
	KindOpen         Kind = "open" // a new cluster starts to accept clients
)

var stages = map[Kind]Stage{
	KindStartAgent:   StageMachines,
	KindUpgrade:      StageMachines,
	KindPlatform:     StageMachines,
	KindCreate:       StageMachines,
	KindRotateCA:     StageCertificates,
	KindLeave:        StageLeave,
	KindReplaceStore: StageRepair,
	KindSpec:         StageSpecs,
	KindHost:         StageSpecs,
	KindStartEngine:  StageSpecs,
	KindUpgradeData:  StageSpecs,
	KindRestartHung:  StageSpecs,
	KindMove:         StageSpecs,
	KindJoin:         StageLeave, // new servers join first; with no server to remove, StageSpecs does the work
	KindProvision:    StageSpecs,
	KindWait:         StageReady,
	KindRestart:      StageRestart,
	KindConvert:      StageRestart,
	KindReboot:       StageReboot,
	KindNarrow:       StageNarrow,
	KindRaiseLevel:   StageLevel,
	KindSetting:      StageSettings,
	KindRestore:      StageRestore,
	KindOpen:         StageSettings,
}

// Effect is what an operation does to the availability of its node. It is empty if the node keeps serving.
type Effect string

// The effects of operations.
const (
	EffectStart     Effect = "start"     // starts an engine or a machine that is not running
	EffectCreate    Effect = "create"    // creates a machine
	EffectRestart   Effect = "restart"   // restarts the engine
	EffectStop      Effect = "stop"      // stops the machine and starts it again
	EffectReplace   Effect = "replace"   // deletes the machine and creates another one
	EffectProvision Effect = "provision" // runs the user's commands, which may disturb the node
	EffectRemove    Effect = "remove"    // removes the server from the cluster
)

// Operation is one step of an apply.
type Operation struct {
	Kind Kind `json:"kind"`
	// Node is empty for an operation on the whole cluster.
	Node string `json:"node,omitempty"`
	// Text describes the operation and its reason, without the node's name.
	Text   string `json:"text"`
	Effect Effect `json:"effect,omitempty"`
	// Reasons are the attributes for which the engine restarts, as in agentapi.Change.
	Reasons []string `json:"reasons,omitempty"`
	// Conditional is set if the apply finds out whether the effect is necessary. Text says so.
	Conditional bool `json:"conditional,omitempty"`
	// Irreversible is set if no later apply can undo the operation.
	Irreversible bool `json:"irreversible,omitempty"`
	// Machine is the name of the node's cloud machine, with which the names of its resources in Text start.
	Machine string `json:"machine,omitempty"`
}

// String returns the line that progress reports show.
func (o Operation) String() string {
	if o.Node == "" {
		return o.Description()
	}
	return "node " + o.Node + ": " + o.Description()
}

// Description is String without the node's name.
func (o Operation) Description() string {
	if o.Irreversible {
		return o.Text + " (cannot be undone)"
	}
	return o.Text
}

// Operations is a plan: the list that a user approves and that package run executes.
type Operations []Operation

// Lines returns one line for each operation. The result is never nil.
func (ops Operations) Lines() []string {
	lines := make([]string, len(ops))
	for i, o := range ops {
		lines[i] = o.String()
	}
	return lines
}

// Where returns the operations for which keep returns true.
func (ops Operations) Where(keep func(Operation) bool) Operations {
	return slices.DeleteFunc(slices.Clone(ops), func(o Operation) bool { return !keep(o) })
}

// In returns the operations of a stage.
func (ops Operations) In(stage Stage) Operations {
	return ops.Where(func(o Operation) bool { return stages[o.Kind] == stage })
}

// Of returns the operations of the given kinds.
func (ops Operations) Of(kinds ...Kind) Operations {
	return ops.Where(func(o Operation) bool { return slices.Contains(kinds, o.Kind) })
}

// Nodes returns the sorted names of the nodes that the operations concern.
func (ops Operations) Nodes() []string {
	var names []string
	for _, o := range ops {
		if o.Node != "" {
			names = append(names, o.Node)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// With returns the operations of both lists, sorted by stage.
func (ops Operations) With(more ...Operation) Operations {
	all := append(append(Operations{}, ops...), more...)
	slices.SortStableFunc(all, func(a, b Operation) int { return cmp.Compare(stages[a.Kind], stages[b.Kind]) })
	return all
}
