// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// HealthWarnings returns one warning for each kind of finding, which names the nodes and the remedy. Notices are
// omitted, and so are engines that are merely stopped or starting: the plan shows those as changes.
func HealthWarnings(v health.Verdict) []problem.Error {
	var order []health.Kind
	byKind := map[health.Kind][]health.Finding{}
	for _, f := range v.Findings {
		if f.Severity == health.Notice || f.Kind == health.EngineStopped || f.Kind == health.EngineStarting {
			continue
		}
		if byKind[f.Kind] == nil {
			order = append(order, f.Kind)
		}
		byKind[f.Kind] = append(byKind[f.Kind], f)
	}
	var all []problem.Error
	for _, kind := range order {
		findings := byKind[kind]
		warning, line := problem.Error{What: kind.Title(), Next: findings[0].Remedy}, health.Finding.Problem
		if slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Remedy != warning.Next }) {
			warning.Next, line = "", health.Finding.String
		}
		lines := make([]string, len(findings))
		for i, f := range findings {
			lines[i] = line(f)
		}
		warning.Why = strings.Join(lines, "\n")
		all = append(all, warning)
	}
	return all
}

// RestartsHung returns the operation that restarts an unresponsive engine. The restart also applies the pending changes
// of the given attributes.
func RestartsHung(name string, pending ...string) Operation {
	return Operation{Kind: KindRestartHung, Node: name, Text: "restart engine (it does not respond)", Effect: EffectRestart,
		Reasons: append([]string{"unresponsive"}, pending...)}
}

// Unrepairable names the nodes that are not ready for reasons that an apply cannot change, such as a network
// partition or a quarantine. Their absence is a warning, and not a change to plan.
func Unrepairable(v health.Verdict, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.Contains(v.Ready, name) || slices.ContainsFunc(v.Of(name), func(f health.Finding) bool { return f.Kind.Repairable() })
	})
}
