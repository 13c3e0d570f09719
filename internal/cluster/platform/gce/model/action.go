// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Actions returns all actions of a plan.
func (p Plan) Actions() (all []Action) {
	for _, t := range slices.Concat(p.Parallel, p.Logins, p.Serial, p.Late, p.Narrow) {
		all = append(all, slices.Concat(t.Stages...)...)
	}
	return all
}

// Verb is what an action does.
type Verb string

// The value of a verb is its text in a plan.
const (
	WaitDisk       Verb = "wait for disk"
	WaitInstance   Verb = "wait for machine"
	CreateDisk     Verb = "create disk"
	GrowDisk       Verb = "grow disk"
	TuneDisk       Verb = "tune disk"
	LabelDisks     Verb = "label disk"
	DeleteDisk     Verb = "delete disk"
	CreateInstance Verb = "create machine"
	DeleteInstance Verb = "delete machine"
	StartInstance  Verb = "start machine"
	StopInstance   Verb = "stop machine"
	RebootInstance Verb = "reboot machine"
	ResumeInstance Verb = "resume machine"
	SetType        Verb = "set machine type"
	SetAccount     Verb = "set service account"
	AttachDisk     Verb = "attach disk"
	DetachDisk     Verb = "detach disk"
	KeepDisk       Verb = "keep disk"       // disables auto-delete
	TieDisk        Verb = "set auto-delete" // for the boot disk
	SetRestart     Verb = "set scheduling"
	SetLabels      Verb = "label machine"
	SetTags        Verb = "tag machine"
	SetMetadata    Verb = "set metadata"
	ChangeLogin    Verb = "change login of machine"
	Protect        Verb = "protect machine"
	Unprotect      Verb = "unprotect machine"
	ReserveAddress Verb = "reserve address"
	ReleaseAddress Verb = "release address"
	JoinGroup      Verb = "join instance group"
	CreateFirewall Verb = "create firewall rule"
	ChangeFirewall Verb = "change firewall rule"
	DeleteFirewall Verb = "delete firewall rule"
)

// Action is one change of one resource.
type Action struct {
	Do   Verb
	Name string // resource name
	Why  string // the difference, for display; may be empty

	Disk        Disk       // desired state, with the existing resource's fingerprint
	Instance    Instance   // likewise
	Attachment  Attachment // for AttachDisk, DetachDisk, KeepDisk and TieDisk
	Quiet       bool       // hidden in plans
	Grows       bool       // for TuneDisk: also changes the size
	Readdresses bool       // for ChangeLogin: adds or removes the external address
	Overwrites  bool       // for ChangeFirewall: replaces the whole rule, because a patch cannot empty a list
	// Sources is set for ChangeLogin if the way changes, and the apply removes a range from the SSH rule.
	Sources  *SourceChange
	Firewall Firewall
	Address  Address
	Evidence Evidence // for DeleteInstance and DeleteDisk
}

func (a Action) String() string {
	s := string(a.Do) + " " + a.Name
	if a.Why != "" {
		s += " (" + a.Why + ")"
	}
	return s
}

// Line formats the action as a step of the given node.
func (a Action) Line(node string) string {
	if node == "" {
		return a.String()
	}
	return "node " + node + ": " + a.String()
}

// Task is the work for one node or for the firewall. Stages run in order, and the actions within a stage run
// concurrently.
type Task struct {
	Node   string // "" for the firewall
	Stages [][]Action
	// Reboots marks a serial task whose only reason is a reboot trigger.
	Reboots bool
}

// Then appends a stage, unless it has no actions.
func (t *Task) Then(a ...Action) {
	if len(a) > 0 {
		t.Stages = append(t.Stages, a)
	}
}

// Lines formats the task's actions in order.
func (t Task) Lines() []string {
	var out []string
	for _, stage := range t.Stages {
		for _, a := range stage {
			out = append(out, a.String())
		}
	}
	return out
}

// Plan holds the tasks that turn the observed state into the desired state.
type Plan struct {
	// Parallel tasks run concurrently, and disrupt no running machine.
	Parallel []Task
	// Logins change how the provider logs in to a machine. They run after the parallel tasks, and before the serial ones.
	Logins []Task
	// Serial tasks each stop a machine. Only Stop runs them, one at a time, after the parallel tasks.
	Serial []Task
	// Late tasks are run only by Clean, once all nodes are healthy.
	Late []Task
	// Narrow tasks are what Narrowing returns once all other tasks are done.
	Narrow []Task
}

// Empty reports whether the plan has no parallel, login or serial tasks.
func (p Plan) Empty() bool { return len(p.Parallel)+len(p.Logins)+len(p.Serial) == 0 }

// Lines formats the actions of the parallel, login and serial tasks for display.
func (p Plan) Lines() []string {
	var out []string
	for _, t := range slices.Concat(p.Parallel, p.Logins, p.Serial) {
		for _, stage := range t.Stages {
			for _, a := range stage {
				out = append(out, a.Line(t.Node))
			}
		}
	}
	return out
}

// Pending returns each node's steps in order. The empty name holds the steps that belong to no node.
func (p Plan) Pending(cluster string) platform.Pending {
	out := platform.Pending{}
	for i, tasks := range [][]Task{slices.Concat(p.Parallel, p.Logins), p.Serial, p.Late} {
		for _, t := range tasks {
			if steps := t.steps(i == 1); len(steps) > 0 {
				out[t.Node] = append(out[t.Node], steps...)
			}
		}
	}
	for _, t := range p.Narrow {
		for _, step := range t.steps(false) {
			step.Impact = platform.Narrows
			out[t.Node] = append(out[t.Node], step)
		}
	}
	for node, steps := range out {
		if node == "" {
			continue
		}
		for i := range steps {
			steps[i].Machine = InstanceName(cluster, node)
		}
	}
	return out
}

// Only returns the task restricted to actions with the given verbs.
func (t Task) Only(verbs []Verb) Task {
	out := Task{Node: t.Node}
	for _, stage := range t.Stages {
		out.Then(slices.DeleteFunc(slices.Clone(stage), func(a Action) bool { return !slices.Contains(verbs, a.Do) })...)
	}
	return out
}

// impacts maps verbs to their impact in a parallel task. steps determines the impact in a serial task.
var impacts = map[Verb]platform.Impact{
	WaitDisk: platform.Waits, WaitInstance: platform.Waits,
	StartInstance: platform.Starts, ResumeInstance: platform.Starts,
	CreateInstance: platform.Creates,
}

// steps returns the task's actions as a plan shows them. serial is set if the task stops a machine.
func (t Task) steps(serial bool) []platform.Step {
	var out []platform.Step
	for _, a := range slices.Concat(t.Stages...) {
		if a.Quiet {
			continue
		}
		s := a.step()
		switch {
		case serial && t.Replaces():
			s.Impact = platform.Replaces
		case t.Reboots:
			s.Impact = platform.Reboots
		case serial:
			s.Impact = platform.Stops
		}
		out = append(out, s)
	}
	return out
}

// Replaces reports whether the task deletes a machine.
func (t Task) Replaces() bool {
	return slices.ContainsFunc(slices.Concat(t.Stages...), func(a Action) bool { return a.Do == DeleteInstance })
}
