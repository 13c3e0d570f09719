// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"slices"
	"strings"
)

// The summary is only for readers. An apply is approved by the operations themselves: see approval.go.

// Summary returns one line for each distinct step, with its nodes: "nodes a, c: start engine". The worst step is first, and
// equally severe ones keep their order. The result is never nil.
func (ops Operations) Summary() []string {
	return ops.summarize(func(Operation) bool { return false })
}

// ForPolicies is Summary with a line per node for each destructive step. A policy that forbids such a step may match the form
// in which it was released, and would otherwise let it pass.
func (ops Operations) ForPolicies() []string { return ops.summarize(Operation.destructive) }

func (ops Operations) summarize(perNode func(Operation) bool) []string {
	sorted := slices.Clone(ops)
	slices.SortStableFunc(sorted, func(a, b Operation) int {
		return cmp.Or(trueFirst(a.destructive(), b.destructive()), cmp.Compare(severity[b.Effect], severity[a.Effect]))
	})
	type step struct {
		text      string
		ofCluster bool
	}
	var order []step
	groups := map[step]Operations{}
	for _, o := range sorted {
		s := step{o.commonDescription(), o.Node == ""}
		if perNode(o) {
			s.text = o.String()
		}
		if groups[s] == nil {
			order = append(order, s)
		}
		groups[s] = append(groups[s], o)
	}
	lines := make([]string, len(order))
	for i, s := range order {
		lines[i] = groups[s][0].String()
		if nodes := groups[s].Nodes(); len(nodes) > 1 {
			lines[i] = "nodes " + strings.Join(nodes, ", ") + ": " + s.text
		}
	}
	return lines
}

// severity ranks the effects. An operation without an effect has 0.
var severity = map[Effect]int{
	EffectStart:     1,
	EffectCreate:    2,
	EffectRestart:   3,
	EffectProvision: 4,
	EffectStop:      5,
	EffectReplace:   6,
	EffectRemove:    7,
}

// destructive reports whether the operation deletes a machine or data, or cannot be undone for another reason.
func (o Operation) destructive() bool { return o.Irreversible || o.Effect == EffectReplace }

// commonDescription is Description with an asterisk for the node's part of the names of its machine and disks.
func (o Operation) commonDescription() string {
	if o.Machine == "" {
		return o.Description()
	}
	pattern := "*" // a long name ends with a hash
	if prefix, ok := strings.CutSuffix(o.Machine, "-"+o.Node); ok {
		pattern = prefix + "-*"
	}
	return strings.NewReplacer(" "+o.Machine, " "+pattern, "("+o.Machine, "("+pattern).Replace(o.Description())
}

// indented returns the summary as a block of a message. Terraform does not wrap indented lines.
func (ops Operations) indented() string { return "  " + strings.Join(ops.Summary(), "\n  ") }
