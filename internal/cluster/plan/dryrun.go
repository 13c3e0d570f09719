// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// AgentWarnings returns warnings about the specs that agents reject and the problems that they would have. A rejection is
// not an error, because the apply may upgrade the agent first.
func AgentWarnings(would observe.Pending, refused map[string]error) []problem.Error {
	var all []problem.Error
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		all = append(all, problem.From("An agent rejects this change", fmt.Errorf("node %s: %w", name, refused[name]), ""))
	}
	return append(all, present(BlockingProblems(would), NodeWarnings(would))...)
}

// DryRun returns AgentWarnings and a warning that lists the operations the agents would run. before lists the machine
// operations that precede them.
func DryRun(would observe.Pending, refused map[string]error, before Operations) []problem.Error {
	all := AgentWarnings(would, refused)
	ops := slices.Clone(before)
	for _, name := range slices.Sorted(maps.Keys(would)) {
		for _, o := range would[name].Operations {
			ops = append(ops, hostOperation(name, o))
		}
	}
	if len(ops) > 0 {
		all = append(all, problem.Error{What: "This change modifies machines", Why: "This apply runs these operations on the machines:\n" + ops.indented()})
	}
	return all
}

// BlockingProblems returns the problems that would prevent nodes from converging to their specs, or nil.
func BlockingProblems(pending observe.Pending) *problem.Error {
	lines := problemLines(pending, false)
	if len(lines) == 0 {
		return nil
	}
	return &problem.Error{What: "An apply would fail", Why: strings.Join(lines, "\n"), Next: "Fix this first. This step changed nothing."}
}

// NodeWarnings returns the problems that do not prevent nodes from converging to their specs, or nil.
func NodeWarnings(pending observe.Pending) *problem.Error {
	lines := problemLines(pending, true)
	if len(lines) == 0 {
		return nil
	}
	return &problem.Error{What: "Part of the configuration will not work", Why: strings.Join(lines, "\n"), Next: "The apply will succeed. You can fix the problem before or after it."}
}

// problemLines formats the non-blocking problems if beside is true, and the blocking ones otherwise.
func problemLines(pending observe.Pending, beside bool) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(pending)) {
		for _, p := range pending[name].Problems {
			if p.Beside == beside {
				lines = append(lines, ProblemLine(name, p))
			}
		}
	}
	return lines
}

// ProblemLine formats a node's problem as one line.
func ProblemLine(node string, p agentapi.Problem) string {
	return strings.TrimSpace(fmt.Sprintf("node %s: %s: %s. %s", node, p.What, strings.TrimSuffix(p.Why, "."), p.Next))
}
