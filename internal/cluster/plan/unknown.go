// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// An unknown attribute has its previous value in Update.Want, or a placeholder if it is new. A check that compares an
// attribute with its previous value therefore needs nothing from this file, which covers the checks that read several
// attributes or contact a machine. Terraform plans again when all values are known, so no check is skipped for good.

// liftedBy maps the field of a refusal to the attributes whose new values could make the change acceptable.
var liftedBy = map[string][]string{
	"cluster_address":       {"nodes.*.cluster_address"},
	"replace_store":         {"nodes.*.replace_store", "nodes.*.voter"},
	"raft_logstore.backend": {"raft_logstore.backend", "nodes.*.raft_logstore.backend"},
	"gossip_key_version":    {"nodes.#"},
	"tls.ca_certificates":   {"tls.ca_certificates"},
}

// Certain returns the refusals that hold for all values of the unknown attributes.
func Certain(refusals []problem.Error, unknown spec.Unknown) []problem.Error {
	return slices.DeleteFunc(refusals, func(p problem.Error) bool {
		_, attribute := splitNode(p.Field)
		return unknown.Any(liftedBy[attribute]...)
	})
}

// splitNode splits a path below nodes into the node's name and the rest. It returns any other path as the attribute.
func splitNode(path string) (node, attribute string) {
	rest, ok := strings.CutPrefix(path, "nodes.")
	if !ok {
		return "", path
	}
	node, attribute, _ = strings.Cut(rest, ".")
	return node, attribute
}

// unknownOf reports whether one of the given attributes of a node is unknown.
func (u Update) unknownOf(node string, attributes ...string) bool {
	return slices.ContainsFunc(attributes, func(attribute string) bool { return u.Unknown.Any("nodes." + node + "." + attribute) })
}

// machineUnknown reports whether the plan cannot tell which machine and disks a node has after the apply.
func (u Update) machineUnknown(node string) bool {
	if u.Want.Location.Machines == nil {
		return false
	}
	return u.Unknown.Any("ssh", "stores.*.disk.match", "side_disk.match") ||
		u.unknownOf(node, "address", "cluster_address", "port", "user", "host_keys", "instance_id", "stores", "side_disk")
}

// MachinesUnknown reports whether an existing node may turn out to have another machine, so that a failure to reach its
// current one need not fail the apply.
func (u Update) MachinesUnknown() bool { return slices.ContainsFunc(u.Old.Names(), u.machineUnknown) }

// BinaryUnknown reports whether the plan cannot tell which binary the apply installs.
func (u Update) BinaryUnknown() bool { return u.Unknown.Any(binaryAttributes...) }

var binaryAttributes = []string{"binary", "binary_version"}

// Observable returns the part of Want that a plan may contact. No placeholder is used to reach a machine: a node whose
// machine is unknown keeps its current one, and a new node with unknown attributes is omitted.
func (u Update) Observable() spec.Cluster {
	d := u.Want
	d.Nodes = maps.Clone(d.Nodes)
	d.Location.Machines = maps.Clone(d.Location.Machines)
	if d.Cloud != nil {
		d.Cloud = new(*d.Cloud)
		d.Cloud.Nodes = maps.Clone(d.Cloud.Nodes)
	}
	for _, name := range u.Want.Names() {
		_, exists := u.Old.Nodes[name]
		switch {
		case exists && u.machineUnknown(name):
			d.Location.Machines[name] = u.Old.Location.Machines[name]
		case !exists && (u.machineUnknown(name) || u.unknownOf(name, "*")):
			delete(d.Nodes, name)
			delete(d.Location.Machines, name)
			if d.Cloud != nil {
				delete(d.Cloud.Nodes, name)
			}
		}
	}
	return d
}

// platformAttributes are those from which a platform derives its machines and disks.
var platformAttributes = []string{"gce", "nodes", "stores", "side_disk"}

// mayLift reports whether an unknown value may resolve an error of the platform.
func (u Update) mayLift(err error) bool {
	if _, immutable := errors.AsType[platform.ImmutableError](err); immutable {
		return u.Unknown.Any("stores.*.disk", "side_disk", "gce.network",
			"nodes.*.zone", "nodes.*.subnetwork", "nodes.*.data_disk_type")
	}
	return slices.ContainsFunc(u.Unknown.Matching(platformAttributes...), func(path string) bool {
		return !annotates(path) && !strings.HasSuffix(path, "_trigger")
	})
}

// annotates reports whether a path is that of labels or metadata, which are updated in place.
func annotates(path string) bool {
	return path != "gce" && spec.Unknown{path}.Any("gce.labels", "gce.metadata")
}

// unknownNotice returns the warning that lists the steps of a plan with unknown values, and the most that each of those
// values can add. It returns nil if all values are known.
func (u Update) unknownNotice(ops Operations) *problem.Error {
	if len(u.Unknown) == 0 {
		return nil
	}
	p := problem.Error{What: "Some steps are not known until the apply",
		Next: "Holdfast changes servers one at a time, each only while the others serve. " +
			"To review the exact steps, apply what the cluster depends on first, with -target."}
	lines := []string{"These values are not known yet:"}
	for _, path := range u.Unknown {
		lines = append(lines, "  "+path+": "+u.worstCase(path))
	}
	if u.Want.Cloud != nil && u.Unknown.Any("gce.image", "gce.resource_manager_tags", "nodes.#") {
		p.What = "All machines may be replaced"
	}
	marked := slices.Clone(ops)
	for i, o := range ops {
		if on := u.Unknown.Matching(o.inputs()...); len(on) > 0 {
			marked[i].Text += " (depends on " + strings.Join(on, ", ") + ")"
		}
	}
	if len(marked) > 0 {
		lines = append(lines, "These steps follow from the known values:", marked.indented())
	}
	p.Why = strings.Join(lines, "\n")
	return &p
}

// worstCase describes the most disruptive step that a new value of an attribute can cause.
func (u Update) worstCase(path string) string {
	is := spec.Unknown{path}.Any
	node, _ := splitNode(path)
	_, exists := u.Old.Nodes[node]
	whose := "every"
	if node != "" {
		whose = "its"
	}
	switch {
	case path == "nodes":
		return "may change every node. Servers that it lacks are removed, and their disks are deleted"
	case node != "" && !exists:
		return "concerns only the new node"
	case is("nodes.*.replace_store", "nodes.*.data_disk_type"):
		return "may replace its machine or its store, whose data is then copied from the other servers"
	case is("nodes.*.voter"):
		return "may change its vote"
	case is("nodes.*.instance_id", "nodes.*.address"):
		return "may set the node up on a new machine, or restart its engine"
	case restartsNothing(path):
		return "restarts nothing"
	case is("reboot_trigger", "nodes.*.reboot_trigger"):
		return "may reboot " + whose + " machine"
	case u.Want.Cloud != nil && is(platformAttributes...):
		return "may stop or replace " + whose + " machine. Persistent data disks and addresses are kept"
	case is("provision", "provision_secrets_version"):
		return "may run provisioning steps on every machine, and restart every engine"
	case is(binaryAttributes...), is("rollout.keep_level"):
		return "may restart every engine, and allow new formats (cannot be undone)"
	}
	return "may restart " + whose + " engine"
}

// inputs returns the attributes that the operation was derived from, as patterns.
func (o Operation) inputs() []string {
	attributes := slices.Clone(o.Reasons)
	if change, ok := strings.CutPrefix(o.Text, specPrefix); ok {
		attributes = append(attributes, strings.TrimSuffix(strings.Fields(change)[0], ":"))
	}
	attributes = append(attributes, inputsOf[o.Kind]...)
	patterns := slices.Clone(attributes)
	for _, attribute := range attributes { // a node can override the cluster's value
		patterns = append(patterns, "nodes."+o.Node+"."+attribute)
	}
	return patterns
}

// inputsOf has the attributes, of the cluster or of the node, that all operations of a kind depend on.
var inputsOf = map[Kind][]string{
	KindStartAgent:   {"instance_id"},
	KindUpgrade:      binaryAttributes,
	KindPlatform:     {"gce", "stores", "side_disk", "machine_type", "image", "data_disk_type", "recreate_trigger"},
	KindCreate:       {"gce.zones", "zone", "server.#", "raft_logstore.backend"},
	KindJoin:         {"server.#", "voter"},
	KindReplaceStore: {"replace_store"},
	KindMove:         {"address", "cluster_address"},
	KindConvert:      {"raft_logstore.backend"},
	KindUpgradeData:  binaryAttributes,
	KindRaiseLevel:   append([]string{"rollout.keep_level"}, binaryAttributes...),
	KindRestore:      {"restore_from", "restore_keep_acls"},
}

// UnknownMayDisrupt reports whether the unknown values can add a step that stops, restarts or upgrades a node. Any change
// may add one for a node whose state is uncertain.
func (u Update) UnknownMayDisrupt() bool {
	names := u.Want.Names()
	if u.Recorded == nil || u.Recorded.Binary == "" || len(u.Recorded.Settled(names)) < len(names) {
		return true
	}
	return slices.ContainsFunc(u.Unknown, func(path string) bool { return !restartsNothing(path) })
}

// restartsNothing reports whether every value of an attribute is applied while the nodes keep running.
func restartsNothing(path string) bool {
	return spec.Unknown{path}.Any("settings", "timeouts", "deletion_protection") || path == allowRestartsField || path == "rollout.min_healthy_time" ||
		annotates(path) || neverRestarts(path)
}
