// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A provisioning step runs arbitrary commands as root, so it is treated like a stop of its node.

// Provisions returns the operation that runs provisioning steps on a node that is already set up.
func Provisions(name string) Operation {
	return Operation{Kind: KindProvision, Node: name, Text: "run provisioning steps, and check its health", Effect: EffectProvision}
}

// RunsStep reports whether an agent's operation, given as its line, runs a provisioning step. Agents distinguish
// that from forgetting a step only by the text.
func RunsStep(line string) bool {
	text, ok := strings.CutPrefix(line, agentapi.PartProvision+": ")
	return ok && !strings.HasPrefix(text, "forget ")
}

// UnfinishedSteps returns the names of a node's steps that have failed or were interrupted.
func UnfinishedSteps(st agentapi.Status) (names []string) {
	for _, s := range st.Provision {
		if s.State != "finished" {
			names = append(names, s.Name)
		}
	}
	return names
}

// stepsOf returns the steps that apply to a node.
func stepsOf(d spec.Cluster, name string) []agentapi.Step {
	return slices.DeleteFunc(slices.Clone(d.Provision), func(s agentapi.Step) bool {
		return (len(s.Only) > 0 && !slices.Contains(s.Only, name)) || slices.Contains(s.Except, name)
	})
}

// runsSteps reports whether one of a node's steps is among the changes of its spec, or pending among its operations.
func runsSteps(want spec.Cluster, name string, changes []agentapi.Change, ops Operations) bool {
	pending := slices.ContainsFunc(ops.Of(KindHost), func(o Operation) bool { return RunsStep(o.Text) })
	return slices.ContainsFunc(stepsOf(want, name), func(s agentapi.Step) bool {
		prefix := agentapi.PartProvision + "." + s.Name + "."
		return pending || slices.ContainsFunc(changes, func(c agentapi.Change) bool { return strings.HasPrefix(c.Attribute, prefix) })
	})
}

// withSecretSteps adds the steps that run again if their secrets have changed. Every apply sends the secrets, and they can
// differ from those of its plan.
func (u Update) withSecretSteps(ops Operations) Operations {
	if u.Recorded == nil && len(ops) == 0 && !u.OwnershipChanged { // no apply follows
		return ops
	}
	usesSecrets := func(s agentapi.Step) bool {
		return (s.File != nil && len(s.File.SecretVars) > 0) || (s.Shell != nil && len(s.Shell.SecretEnv) > 0)
	}
	listed := ops.Of(KindProvision, KindCreate).Nodes()
	for _, name := range u.Want.Names() {
		if slices.Contains(listed, name) || !slices.ContainsFunc(stepsOf(u.Want, name), usesSecrets) {
			continue
		}
		o := Provisions(name)
		if !u.SecretsChanged && !slices.Contains(u.SecretsOwed, name) {
			o.Text = "run provisioning steps if their secrets have changed, and check its health"
			o.Conditional = true
		}
		ops = ops.With(o)
	}
	return ops
}

// Down reports whether the node is not a serving member of the cluster, for a reason of its own.
func (n Node) Down() bool { return n.problem(health.Finding.NotReady) != "" }

// maxClientBatch limits how many client nodes restart or run their steps concurrently.
const maxClientBatch = 16

// ClientBatch returns the size of the next batch of client nodes. It doubles, so that a change that breaks them reaches few.
func ClientBatch(done int) int { return min(done+1, maxClientBatch) }

// NextToProvision returns the nodes that run their steps next. due are those that have steps to run, and clientsDone is the
// number of client nodes on which this apply has run them.
//
// Servers go first, one at a time. Client nodes follow in batches that double in size. In both groups, a node that is down or
// has an unfinished step goes first and alone, so that a faulty step fails again where it failed before.
func NextToProvision(nodes []Node, due []string, clientsDone int) []string {
	suspect := func(n Node) bool { return n.Down() || n.StepUnfinished }
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !slices.Contains(due, n.Name) })
	slices.SortFunc(nodes, func(a, b Node) int {
		return cmp.Or(trueFirst(!a.Client, !b.Client), trueFirst(a.Down(), b.Down()), trueFirst(a.StepUnfinished, b.StepUnfinished),
			trueFirst(a.Soaking, b.Soaking), cmp.Compare(rank(a), rank(b)), strings.Compare(a.Name, b.Name))
	})
	var batch []string
	for _, n := range nodes {
		batch = append(batch, n.Name)
		if !n.Client || suspect(n) || len(batch) == ClientBatch(clientsDone) {
			break
		}
	}
	return batch
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// MayProvision returns why the named node may not run its steps now, or the empty string. It is MayStop, and also requires
// that the other nodes of its kind are up, because the same steps may have broken them. A node that is down may always run
// them, since they may be its repair, but one that merely was not observed may be serving. A fleet of client nodes does not
// wait for its unreachable machines.
func MayProvision(nodes []Node, name string) string {
	if slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name && n.Down() && n.problemOf(health.Unreachable) == "" }) {
		return ""
	}
	client := isClient(nodes, name)
	for _, n := range nodes {
		if n.Client == client && n.Down() && (!client || n.problemOf(health.Unreachable) == "") {
			return n.problem(health.Finding.NotReady)
		}
	}
	return MayStop(nodes, name)
}
