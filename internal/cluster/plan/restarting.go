// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// The reasons for a restart that are not attributes of the spec, as agents report them.
const (
	reasonBinary = "binary"
	reasonUnit   = "unit"
)

// Operation returns the restart as an operation of a plan.
func (s Restart) Operation() Operation {
	o := Operation{Kind: KindRestart, Node: s.Node, Text: "restart engine (" + strings.Join(s.Why, "; ") + ")", Effect: EffectRestart, Reasons: s.Reasons}
	if s.Convert != "" {
		o.Kind, o.Text = KindConvert, fmt.Sprintf("convert its log from %s to %s (a restart of the engine)", s.Log, s.Convert)
	}
	return o
}

// restart returns the restart that a running engine needs after the given changes to its spec and, if upgrade is set,
// after its agent gets a new binary.
func (n NodeBaseline) restart(want spec.Cluster, name string, changes []agentapi.Change, upgrade bool) Restart {
	restarting := slices.DeleteFunc(slices.Clone(changes), func(c agentapi.Change) bool { return !c.Restart })
	required := compose(n.RestartRequired, restarting)
	r := Restart{Node: name, Why: Changes(required), Reasons: attributes(required)}
	add := func(reason, why string) {
		if !slices.Contains(r.Reasons, reason) {
			r.Why, r.Reasons = append(r.Why, why), append(r.Reasons, reason)
		}
	}
	if upgrade {
		add(reasonBinary, "its new binary")
	}
	if want.Location.Remote() && slices.ContainsFunc(changes, changesUnit) ||
		slices.ContainsFunc(n.Pending, func(o Operation) bool { return slices.Contains(o.Reasons, reasonUnit) }) {
		add(reasonUnit, "its systemd unit changes")
	}
	if to := want.Nodes[name].LogStore.Backend; n.Backend != "" && n.Backend != to && MayConvert(n.ForcedBackend, to) {
		r.Log, r.Convert = n.Backend, to
	}
	return r
}

// changesUnit reports whether a change of the spec alters the engine's systemd unit, which lists the directories that it may write to.
func changesUnit(c agentapi.Change) bool {
	directory := func(destination string) string {
		if d, refused := options.ParseDestination(destination); refused == nil && d.Kind == options.File {
			return d.Path
		}
		return ""
	}
	return c.Attribute == "backup.destination" && directory(c.From) != directory(c.To)
}

func attributes(changes []agentapi.Change) []string {
	var names []string
	for _, c := range changes {
		names = append(names, c.Attribute)
	}
	return names
}
