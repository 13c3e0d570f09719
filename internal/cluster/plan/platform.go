// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// The prefixes of steps that a platform takes.
const (
	CloudPrefix = "gce: "
	LocalPrefix = "local: "
)

// PlatformPrefix returns the prefix for the steps of a location's platform.
func PlatformPrefix(l spec.Location) string {
	if l.Directory != "" {
		return LocalPrefix
	}
	return CloudPrefix
}

// platformOperations converts the platform's steps for one node. The steps during which the machine is down become one operation.
func platformOperations(l spec.Location, node string, steps []platform.Step) Operations {
	var ops Operations
	down := -1 // the index of that operation
	for _, s := range steps {
		effect := effects[s.Impact]
		if effect == EffectStop || effect == EffectReplace {
			if down >= 0 && (ops[down].Kind == KindReboot) == (s.Impact == platform.Reboots) {
				ops[down].Text += "; " + s.Text
				ops[down].Irreversible = ops[down].Irreversible || s.Irreversible
				continue
			}
			down = len(ops)
		}
		ops = append(ops, Operation{Kind: cmp.Or(lateKinds[s.Impact], KindPlatform), Node: node, Text: PlatformPrefix(l) + s.Text, Effect: effect,
			Conditional: s.Conditional, Irreversible: s.Irreversible, Machine: s.Machine})
	}
	return ops
}

// PlatformOperations converts the platform's steps for all nodes.
func PlatformOperations(l spec.Location, pending platform.Pending) Operations {
	var ops Operations
	for _, node := range slices.Sorted(maps.Keys(pending)) {
		ops = append(ops, platformOperations(l, node, pending[node])...)
	}
	return ops
}

var effects = map[platform.Impact]Effect{
	platform.Starts: EffectStart, platform.Creates: EffectCreate, platform.Stops: EffectStop, platform.Replaces: EffectReplace,
	platform.Reboots: EffectStop,
}

// lateKinds has the kinds of the steps that do not belong to StageMachines.
var lateKinds = map[platform.Impact]Kind{platform.Reboots: KindReboot, platform.Narrows: KindNarrow}

// StopOperation returns the operation that stops or replaces a machine.
func StopOperation(stop platform.Stop) Operation {
	o := Operation{Kind: KindPlatform, Node: stop.Node, Text: CloudPrefix + strings.Join(stop.Changes, "; "), Effect: EffectStop}
	if slices.Contains(stop.Changes, platform.RebootStep) {
		return reboots(stop.Node)
	}
	if stop.Reboots {
		o.Kind = KindReboot
	}
	if stop.Replaces {
		o.Effect = EffectReplace
	}
	return o
}

// Reconfigured returns the remaining nodes whose cloud resources are configured differently in want. The empty name
// stands for the resources that belong to no node.
func Reconfigured(old, want spec.Cluster) []string {
	if old.Cloud == nil || want.Cloud == nil {
		return nil
	}
	shared := func(d spec.Cluster) []any {
		cloud, asked := *d.Cloud, d.Platform("", "", nil)
		cloud.Nodes, asked.Nodes = nil, nil
		return []any{cloud, asked}
	}
	all := !reflect.DeepEqual(shared(old), shared(want))
	var names []string
	if all || !reflect.DeepEqual(old.Cloud.Nodes, want.Cloud.Nodes) {
		names = append(names, "")
	}
	for _, name := range want.Names() {
		triggered := old.Nodes[name].Reboot != want.Nodes[name].Reboot
		if was, stays := old.Cloud.Nodes[name]; stays && (all || triggered || !reflect.DeepEqual(was, want.Cloud.Nodes[name])) {
			names = append(names, name)
		}
	}
	return names
}

// settled reports whether the platform's steps for a node are stable, that is, change only if its resources are
// modified.
func (b Baseline) settled(name string) bool {
	waits := slices.ContainsFunc(b.Platform[name], func(s platform.Step) bool { return s.Impact == platform.Waits })
	return !b.PlatformUnknown && !waits && (name == "" || b.Nodes[name].Responds)
}

// Settled returns the names whose platform steps are stable, that is, change only if their resources are modified.
func (b Baseline) Settled(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !b.settled(name) })
}

// Reconfigure returns the baseline with the platform's steps for a new configuration in place of those for the old one. A
// machine that is down or in transition gets a conditional step: its exact steps can change at any moment.
func (b Baseline) Reconfigure(names []string, steps platform.Pending) Baseline {
	next := b
	next.Platform = platform.Pending{}
	maps.Copy(next.Platform, b.Platform)
	for _, name := range names {
		switch {
		case b.settled(name):
			next.Platform[name] = steps[name]
		case name != "":
			next.Platform[name] = []platform.Step{{Text: "apply the new configuration to its machine, and create, stop or replace the machine if necessary",
				Impact: platform.Replaces, Conditional: true}}
		}
	}
	return next
}

// NoCloud is the summary of a plan's warning that the Compute Engine API does not respond.
const NoCloud = "Compute Engine does not respond"

// PlatformUnanswered returns the warning that the platform of d did not list its steps.
func PlatformUnanswered(d spec.Cluster, err error) problem.Error {
	what := "The platform does not respond"
	if d.Cloud != nil {
		what = NoCloud
	}
	return problem.From(what, err, "The plan does not show what an apply would do to machines and disks.")
}
