// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Allows reports whether the approved operations, ops, cover the effect that the operation needed has on its node.
func (ops Operations) Allows(needed Operation) bool {
	if needed.Effect == "" || needed.Effect == EffectStart {
		return true
	}
	return slices.ContainsFunc(ops, func(o Operation) bool { return o.Node == needed.Node && o.shows(needed) })
}

// shows reports whether approving o also approves the operation needed, which concerns the same node.
func (o Operation) shows(needed Operation) bool {
	switch {
	case o.Kind == KindCreate: // the node serves nothing yet
		return true
	case needed.Kind == KindConvert:
		return o.Kind == KindConvert || o.Kind == KindStartAgent
	case needed.Kind == KindProvision: // the plan could not inspect the steps of an unreachable or new machine
		return o.Kind == KindProvision || o.Kind == KindStartAgent || o.Effect == EffectCreate || o.Effect == EffectReplace
	case needed.Effect == EffectRestart:
		anyReason := o.Kind == KindStartAgent || o.Kind == KindConvert || o.Kind == KindReplaceStore || o.Effect == EffectCreate || o.Effect == EffectReplace
		return anyReason || slices.ContainsFunc(needed.Reasons, func(r string) bool { return slices.Contains(o.Reasons, r) })
	case needed.Effect == EffectCreate:
		return o.Kind == KindPlatform || o.Kind == KindStartAgent
	case needed.Effect == EffectStop:
		return o.Effect == EffectStop || o.Effect == EffectReplace
	}
	return o.Kind == needed.Kind && o.Effect == needed.Effect
}

// Exceeding returns the operations of a newer plan that are certain to have an effect that the approved ones do not show.
func (ops Operations) Exceeding(newer Operations) Operations {
	return newer.Where(func(o Operation) bool { return !o.Conditional && !ops.Allows(o) })
}

// StaleSummary is the summary of every error that requires a new plan.
const StaleSummary = "The cluster has changed since the plan was created"

// Stale returns the error for necessary operations that the approved plan does not show.
func Stale(unapproved ...Operation) *problem.Error {
	return &problem.Error{What: StaleSummary,
		Why:  "These steps are necessary now, but the plan did not show them:\n  " + strings.Join(Operations(unapproved).Lines(), "\n  "),
		Next: "Plan again, review the steps, and apply the new plan."}
}
