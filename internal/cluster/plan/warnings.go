// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Warnings returns the warnings that follow from the effects of the operations. Terraform counts every step as an update in
// place, so nothing else makes the worst ones stand out.
func (ops Operations) Warnings(want spec.Cluster) []problem.Error {
	return present(ops.destructionWarning(want), ops.outageWarning(want))
}

// destructionWarning lists the destructive operations, or returns nil.
func (ops Operations) destructionWarning(want spec.Cluster) *problem.Error {
	steps := ops.Where(Operation.destructive)
	if len(steps) == 0 {
		return nil
	}
	replacements := steps.Where(func(o Operation) bool { return o.Effect == EffectReplace })
	what := "This change cannot be undone"
	switch {
	case slices.ContainsFunc(replacements, func(o Operation) bool { return !o.Conditional }):
		what = "This change deletes machines"
	case len(replacements) == len(steps):
		what = "This change may delete machines"
	}
	var advice []string
	for _, o := range steps {
		sentence := o.precaution(want)
		if sentence != "" && !slices.Contains(advice, sentence) {
			advice = append(advice, sentence)
		}
	}
	return &problem.Error{What: what, Why: "Review these steps:\n" + steps.indented(), Next: strings.Join(advice, " ")}
}

// precaution returns what a user should know about a destructive operation besides its text, or the empty string.
func (o Operation) precaution(want spec.Cluster) string {
	switch {
	case o.Effect == EffectReplace:
		return "Each machine loses its boot disk and any local SSD."
	case o.Kind == KindUpgradeData:
		return fmt.Sprintf("No release before %v can read the data afterwards, and keep_level does not prevent that. Save a snapshot first.", build.Previous)
	case o.Kind == KindRaiseLevel:
		return "The previous release cannot read new formats. To be able to roll back, set rollout = { keep_level = true }. " +
			"To keep the installed version, set binary_version to it."
	case o.Kind == KindReplaceStore:
		return "Replace a disk that has corrupted files, because it will do so again."
	case o.Kind == KindLeave && want.HasOwnCA() && want.Location.Machines != nil:
		return "A removed server's machine had the key of the cluster's CA: change tls.ca_rotation afterwards."
	}
	return ""
}

// outageWarning lists the operations that stop a voter which the quorum needs, or returns nil.
func (ops Operations) outageWarning(want spec.Cluster) *problem.Error {
	stops := ops.Where(func(o Operation) bool { return o.interrupts() && want.Nodes[o.Node].Voter })
	if len(stops) == 0 || KeepsQuorum(want.Voters(), 1) {
		return nil
	}
	return &problem.Error{What: "This change interrupts the cluster",
		Why: "The cluster is unavailable while " + strings.Join(stops.Nodes(), " or ") + " is down, because it has fewer than three voters"}
}
