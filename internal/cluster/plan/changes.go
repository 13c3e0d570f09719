// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/problem"
)

// anew is the advice where only a new cluster would do.
const anew = "Take the change back. If the cluster and all its data may go, set deletion_protection = false and apply, destroy it, and apply the new configuration."

// Refusals are the changes of an existing cluster that this version cannot make
// without losing data. known is what the nodes are. Nothing is ever replaced
// instead: a cluster goes only by a destroy that somebody asked for.
func Refusals(old, want spec.Cluster, known map[string]Known) []problem.Error {
	var all []problem.Error
	refuse := func(at, why, next string) {
		all = append(all, problem.Error{Field: at, What: "This cannot be changed on an existing cluster", Why: why, Next: next})
	}
	changed := func(at string, from, to any, why string) {
		if fmt.Sprint(from) != fmt.Sprint(to) {
			refuse(at, fmt.Sprintf("%s: %q → %q: %s", at, fmt.Sprint(from), fmt.Sprint(to), why), anew)
		}
	}
	changed("name", old.Name, want.Name, "every store carries the cluster's name")
	changed("local.directory", old.Location.Directory, want.Location.Directory, "the disks are there, and processes run on them")
	changed("gce.project", old.Location.Project, want.Location.Project, "machines and disks are there")
	remote := want.Location.Remote()
	changed("ports.server", old.Ports.Server, want.Ports.Server, "the servers know each other by it")
	changed("ports.http", old.Ports.HTTP, want.Ports.HTTP, "clients and endpoints depend on it")
	changed("ports.https", old.Ports.HTTPS, want.Ports.HTTPS, "clients and endpoints depend on it")
	if old.TLS != nil && !old.HasOwnCA() && want.HasOwnCA() {
		refuse("tls.ca_certificates", "the cluster uses an external CA, and cannot return to a CA of its own", "Keep tls.ca_certificates. You can replace it with another external CA.")
	}
	changed("tls", old.TLS != nil, want.TLS != nil, "the servers speak to each other with certificates or without")
	if !remote {
		changed("side_disk.size_gb", old.SideDiskGB, want.SideDiskGB, "disks are not resized yet")
	}

	changed("stores", len(old.Stores), len(want.Stores), "stores cannot be added or removed yet")
	for i := range min(len(old.Stores), len(want.Stores)) {
		at := fmt.Sprintf("stores.%d.", i)
		if !remote { // elsewhere it is the least size, or the platform says what it refuses
			changed(at+"disk.size_gb", old.Stores[i].SizeGB, want.Stores[i].SizeGB, "disks are not resized yet")
		}
		changed(at+"filesystem", old.Stores[i].FileSystem, want.Stores[i].FileSystem, "it would be made anew, and the store's data would be lost")
	}

	if p := spec.ForgottenRights(old.Settings, want.Settings); p != nil {
		all = append(all, *p)
	}
	all = append(all, spec.UnsafeOptions(old, want)...)
	all = append(all, mayBecome(old, want)...)
	if p := mayLeave(old, want, known); p != nil {
		all = append(all, *p)
	}
	if p := mayMove(old, want); p != nil {
		all = append(all, *p)
	}
	if p := mayRelocate(old, want, known); p != nil {
		all = append(all, *p)
	}
	if p := degraded(old, want, known); p != nil {
		all = append(all, *p)
	}
	return all
}

// Strangers refuses machines that are in the place of nodes that hold data, and know
// nothing of it: a mistyped address, or a machine that was set up anew. Such a machine
// would be taken for the node and vote with an empty log. machines are those that have
// a record of the cluster, or do not answer; nil where none could be seen.
func Strangers(want spec.Cluster, known map[string]Known, machines map[string]platform.Machine) *problem.Error {
	if want.Location.Machines == nil || machines == nil {
		return nil
	}
	var lines []string
	for _, name := range want.Names() {
		if _, there := machines[name]; !there && known[name].HoldsData() {
			lines = append(lines, fmt.Sprintf("  node %s: nothing at %s belongs to this cluster, and the node holds data", name, want.Location.Machines[name].Address))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return &problem.Error{Field: "nodes", What: "A machine is not the node that it is named for",
		Why:  "Whoever is a node with an empty log votes as if nothing had ever been written:\n" + strings.Join(lines, "\n"),
		Next: "Correct the address. Where the machine was set up anew, attach the data disk that the node had, or put back its /var/lib/holdfast. Where all of it is lost, remove the node, and add it again under another name. To destroy the cluster, leave out the look at it: terraform destroy -refresh=false. Nothing was changed."}
}

func missing(from, in map[string]spec.Node) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(from)) {
		if _, ok := in[name]; !ok {
			names = append(names, name)
		}
	}
	return names
}

// Notices are what a plan of an existing cluster warns of. specs are what want
// means for the nodes whose machines are known.
func Notices(old, want spec.Cluster, known map[string]Known, specs map[string]*agentapi.Spec) []problem.Error {
	all := spec.OptionNotices(old, want)
	if p := joinNotice(old, want); p != nil {
		all = append(all, *p)
	}
	if p := leaveNotice(old, want); p != nil {
		all = append(all, *p)
	}
	if p := voteNotice(old, want); p != nil {
		all = append(all, *p)
	}
	if p := moveNotice(old, want); p != nil {
		all = append(all, *p)
	}
	if p := zoneNotice(old, want); p != nil {
		all = append(all, *p)
	}
	if p := localNotice(old, want); p != nil {
		all = append(all, *p)
	}
	if p := conversionNotice(want, known); p != nil {
		all = append(all, *p)
	}
	if old.FailoverMode != want.FailoverMode {
		all = append(all, OneDevice(want, known, specs)...)
	}
	return all
}

// OneDevice warns where a log would fail over to the device that its store is on,
// once for all nodes. It tells only what the nodes tell.
func OneDevice(want spec.Cluster, known map[string]Known, specs map[string]*agentapi.Spec) []problem.Error {
	var lines []string
	for _, name := range want.Names() {
		s, n := specs[name], known[name]
		if s == nil {
			continue
		}
		dirs := n.Stores
		if n.SideDisk != nil {
			dirs = append(slices.Clone(dirs), *n.SideDisk)
		}
		for _, shared := range layout.SharedDevices(s, func(path string) (device, number string) {
			if i := slices.IndexFunc(dirs, func(d platform.Directory) bool { return d.Path == path }); i >= 0 {
				device = dirs[i].Device
			}
			return device, device
		}) {
			lines = append(lines, fmt.Sprintf("  node %s: %s", name, shared))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return []problem.Error{{Field: "wal_failover.mode", What: "Failover has no disk of its own",
		Why:  "A disk that hangs is survived by writing to another one:\n" + strings.Join(lines, "\n"),
		Next: "On this machine, disks are devices of their own only for root. Nothing is lost by it; a hanging disk stalls the writes of its node."}}
}
