// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// recreateAdvice is the advice for a change that requires a new cluster.
const recreateAdvice = "Revert the change. To delete the cluster and all its data instead, set deletion_protection = false and apply, destroy it, and apply the new configuration."

// Refusals returns the changes to an existing cluster that cannot be made without losing data. known is the last
// observed state of the nodes. Such a change never replaces the cluster: only an explicit destroy deletes it.
func Refusals(old, want spec.Cluster, known map[string]Known) []problem.Error {
	var all []problem.Error
	refuse := func(at, why, next string) {
		all = append(all, problem.Error{Field: at, What: "This cannot be changed on an existing cluster", Why: why, Next: next})
	}
	changed := func(at string, from, to any, why string) {
		if fmt.Sprint(from) != fmt.Sprint(to) {
			refuse(at, fmt.Sprintf("%s: %q → %q: %s", at, fmt.Sprint(from), fmt.Sprint(to), why), recreateAdvice)
		}
	}
	changed("name", old.Name, want.Name, "every store records the cluster's name")
	changed("local.directory", old.Location.Directory, want.Location.Directory, "it contains the disks, which running processes use")
	changed("gce.project", old.Location.Project, want.Location.Project, "the machines and disks cannot be moved")
	remote := want.Location.Remote()
	changed("ports.server", old.Ports.Server, want.Ports.Server, "the servers identify each other by it")
	changed("ports.http", old.Ports.HTTP, want.Ports.HTTP, "clients and endpoints depend on it")
	changed("ports.https", old.Ports.HTTPS, want.Ports.HTTPS, "clients and endpoints depend on it")
	if old.TLS != nil && !old.HasOwnCA() && want.HasOwnCA() {
		refuse("tls.ca_certificates", "the cluster uses an external CA, and cannot return to a CA of its own", "Keep tls.ca_certificates. You can replace it with another external CA.")
	}
	changed("tls", old.TLS != nil, want.TLS != nil, "servers with and without TLS cannot communicate")
	if !remote {
		changed("side_disk.size_gb", old.SideDiskGB, want.SideDiskGB, "disks cannot be resized yet")
	}

	changed("stores", len(old.Stores), len(want.Stores), "stores cannot be added or removed yet")
	for i := range min(len(old.Stores), len(want.Stores)) {
		at := fmt.Sprintf("stores.%d.", i)
		if !remote { // on remote machines, the size is a minimum or the platform validates it
			changed(at+"disk.size_gb", old.Stores[i].SizeGB, want.Stores[i].SizeGB, "disks cannot be resized yet")
		}
		changed(at+"filesystem", old.Stores[i].FileSystem, want.Stores[i].FileSystem, "it would be recreated, and the store's data would be lost")
	}

	return slices.Concat(all, present(spec.CheckSettingsKept(old.Settings, want.Settings)), spec.UnsafeOptions(old, want), checkRoleChanges(old, want), checkMovedToPool(old, want),
		present(mayLeave(old, want), mayRelocate(old, want, known), degraded(old, want, known)))
}

// blankMachineAdvice starts the advice for a machine that lacks its node's data.
const blankMachineAdvice = "Correct the address. If the machine was reinstalled, attach the node's data disk, or restore its /var/lib/holdfast. If its data is lost, "

// CheckForeignMachines returns an error if a node holds data but its machine has no record of the cluster, because of a mistyped
// address or a reinstalled machine. That machine would act as the node and vote with an empty log. machines contains
// the machines that have a record of the cluster or are unreachable. It is nil if none could be inspected.
func CheckForeignMachines(want spec.Cluster, known map[string]Known, machines map[string]platform.Machine) *problem.Error {
	if want.Location.Machines == nil || machines == nil {
		return nil
	}
	var lines []string
	for _, name := range want.Names() {
		if _, there := machines[name]; !there && known[name].HoldsData {
			lines = append(lines, fmt.Sprintf("  node %s: nothing at %s belongs to this cluster, but the node holds data", name, want.Location.Machines[name].Address))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return &problem.Error{Field: "nodes", What: "A machine is not the expected node",
		Why:  "A server with an empty log would vote as if nothing had been written:\n" + strings.Join(lines, "\n"),
		Next: blankMachineAdvice + "set its replace_store to a new value, or remove the node and add it again under another name. To destroy the cluster, skip the refresh: terraform destroy -refresh=false. This step changed nothing."}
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

// Notices returns the warnings about the risks of a change that its operations do not show. specs are the specs derived
// from want, for the nodes whose machines are known.
func Notices(old, want spec.Cluster, nodes observe.Nodes, specs map[string]*agentapi.Spec) []problem.Error {
	all := append(spec.OptionNotices(old, want), present(toleranceNotice(old, want),
		ReplacementNotice(want, Replaced(old, want)), zoneNotice(old, want), localNotice(old, want), retentionNotice(old, want))...)
	all = append(all, spec.HistorySettingsKept(old.Settings, want.Settings)...)
	if old.FailoverMode != want.FailoverMode {
		all = append(all, OneDevice(want, nodes, specs)...)
	}
	return all
}

// retentionNotice warns if the backups would no longer reach back as far, or returns nil. That is easy to overlook, because setting
// retain_count also removes the default of retain_age.
func retentionNotice(old, want spec.Cluster) *problem.Error {
	if old.Backup == nil || want.Backup == nil || old.Backup.Destination != want.Backup.Destination {
		return nil
	}
	reach := func(b options.Backup) time.Duration {
		return max(b.KeepFor(), time.Duration(b.RetainCount)*b.Every())
	}
	from, to := reach(old.Backup.WithDefaults()), reach(want.Backup.WithDefaults())
	if to >= from {
		return nil
	}
	return &problem.Error{Field: "backup", What: "This change deletes old backups",
		Why:  fmt.Sprintf("it shortens the time for which backups are kept from %v to %v", from, to),
		Next: fmt.Sprintf("To keep them, set backup.retain_age = %q.", from)}
}

// OneDevice returns a single warning that lists the nodes whose log would fail over to the device that already holds
// its store. It relies on the devices that the nodes have reported.
func OneDevice(want spec.Cluster, nodes observe.Nodes, specs map[string]*agentapi.Spec) []problem.Error {
	var lines []string
	for _, name := range want.Names() {
		s, st := specs[name], nodes[name].Status
		if s == nil {
			continue
		}
		dirs := st.Stores
		if st.Side != nil {
			dirs = append(slices.Clone(dirs), *st.Side)
		}
		for _, shared := range layout.SharedDevices(s, func(path string) (device, number string) {
			if i := slices.IndexFunc(dirs, func(d agentapi.StoreStatus) bool { return d.Path == path }); i >= 0 {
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
	return []problem.Error{{Field: "wal_failover.mode", What: "Failover has no separate disk",
		Why:  "To survive a disk stall, the log must fail over to another disk:\n" + strings.Join(lines, "\n"),
		Next: "On this machine, disks are separate devices only when running as root. No data is at risk, but a hung disk stalls the writes of its node."}}
}

// NewCA warns that an existing cluster gets a new CA because the old one is lost, for the given reason.
func NewCA(why string) problem.Error {
	return problem.Error{Field: "tls", What: "Clients need new certificates", Why: why + ". The cluster gets a new CA, and rejects the certificates of the old one",
		Next: "After the apply, run holdfast cert create-client on a server for each client, and give the client its certificate and the new ca.crt."}
}

// ExposedCA advises a CA rotation after an apply has deleted the CA key from client nodes.
func ExposedCA(clients []string) problem.Error {
	return problem.Error{Field: "tls", What: "Rotate the CA: client nodes had its key",
		Why: "this apply deleted the CA key from " + strings.Join(clients, ", ") +
			". A copy of the key, or of a previous certificate of such a node, can be used to act as a server until the CA is replaced",
		Next: "Change tls.ca_rotation and apply. The cluster keeps serving, and API clients need new certificates afterwards."}
}
