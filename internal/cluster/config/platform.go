// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// kind is the name of an attribute that selects a platform.
type kind = string

const (
	onLocal kind = "local"
	onSSH   kind = "ssh"
	onGCE   kind = "gce"
)

// where describes each platform in messages.
var where = map[kind]string{onLocal: "on this machine", onSSH: "on machines over SSH", onGCE: "on Compute Engine"}

// platformsOf lists the platforms of each attribute that does not apply to all. Its keys are as in rules.
var platformsOf = map[string][]kind{
	"Document.provision": {onSSH, onGCE}, "Document.provision_secrets": {onSSH, onGCE},
	"Document.addresses": {onSSH, onGCE}, "Document.verify_incoming": {onSSH, onGCE}, "Node.cluster_address": {onSSH, onGCE}, "Node.host_keys": {onSSH, onGCE},
	"Document.reboot_trigger": {onSSH, onGCE}, "Node.reboot_trigger": {onSSH, onGCE},

	"Node.address": {onSSH}, "Node.port": {onSSH}, "Node.user": {onSSH}, "Node.stores": {onSSH}, "Node.side_disk": {onSSH},
	"Node.instance_id": {onSSH}, "Disk.match": {onSSH}, "Disk.wipe": {onSSH}, "Disk.allow_ephemeral": {onSSH},

	"Node.zone": {onGCE}, "Node.subnetwork": {onGCE}, "Node.machine_type": {onGCE}, "Node.image": {onGCE}, "Node.data_disk_type": {onGCE},
	"Disk.type": {onGCE}, "Disk.iops": {onGCE}, "Disk.throughput": {onGCE}, "Node.recreate_trigger": {onGCE},
}

// insteadOverSSH tells how to get the effect of an attribute that does not apply to existing machines.
var insteadOverSSH = map[string]string{
	"Node.recreate_trigger": "Remove it: Holdfast did not create this machine. Replace the machine with the tool that did, for example with " +
		"terraform apply -replace, keep its data disks, and set the node's instance_id to the ID of the new machine.",
}

// serverOnly maps each server-only node attribute to the reason why a client cannot have it.
var serverOnly = map[string]string{
	"voter": "a client never votes", "raft_logstore": "a client has no raft log", "stores": "a client holds no data", "side_disk": "a client has no log that could fail over",
	"data_disk_type": "a client has no data disk", "replace_store": "a client has no store", "locality": "only servers report a locality",
}

// choosePlatform sets v.platform, or refuses a configuration that does not have exactly one.
func (v *validator) choosePlatform() {
	if !v.known("local.#", "ssh.#", "gce.#") {
		return
	}
	given := slices.DeleteFunc([]kind{onLocal, onSSH, onGCE}, func(k kind) bool { return !v.Set[k] })
	if len(given) == 1 {
		v.platform = given[0]
		return
	}
	why := "none of local, ssh and gce is set"
	if len(given) > 1 {
		why = "the configuration sets " + strings.Join(given, " and ")
	}
	v.refuse("", "Exactly one of local, ssh or gce is required", why,
		"Set one of them: local = { directory = … } for this machine, ssh = { user = … } and nodes.NAME.address for existing machines, gce = { project = …, zones = […] } to create machines.")
}

// checkPlatformOf refuses an attribute that is set but applies to another platform.
func (v *validator) checkPlatformOf(at, key string) {
	if of := platformsOf[key]; of != nil && v.platform != "" && !slices.Contains(of, v.platform) {
		next := "Remove it, or use " + strings.Join(of, " or ") + "."
		if v.platform == onSSH {
			next = cmp.Or(insteadOverSSH[key], next)
		}
		v.refuse(at, "This attribute applies to another platform", fmt.Sprintf("%s is set, but the cluster is %s: %s", at, where[v.platform], v.platform),
			next)
	}
}

// checkNodes checks the names of the nodes, and what each needs for its role and its platform.
func (v *validator) checkNodes() {
	var names []string // the nodes for which it is known which attributes are set
	for _, name := range slices.Sorted(maps.Keys(v.Nodes)) {
		at := "nodes." + name
		if p := nodeName(name); p != nil {
			v.refuse(at, p.What, fmt.Sprintf("nodes[%q]: %s", name, p.Why), p.Next)
		}
		if v.known(at + ".#") {
			names = append(names, name)
		}
		for _, attribute := range slices.Sorted(maps.Keys(serverOnly)) {
			if attribute == "voter" && (!v.Nodes[name].Voter || !v.known(at+".voter")) { // generated configuration has false
				continue
			}
			if field := at + "." + attribute; v.Nodes[name].Client() && v.Set[field] {
				v.refuse(field, "This attribute applies only to servers", fmt.Sprintf("%s is set, but %s.server is false: %s", field, at, serverOnly[attribute]),
					"Remove it, or make the node a server.")
			}
		}
	}
	switch v.platform {
	case onSSH:
		v.checkMachines(names)
	case onGCE:
		v.checkCloud(names)
	}
}

// checkMachines checks the connection settings and the disks of SSH machines.
func (v *validator) checkMachines(names []string) {
	targets, addresses, instances := map[string]string{}, map[string]string{}, map[string]string{}
	for _, name := range names {
		n, at := v.Nodes[name], "nodes."+name+"."
		if !n.Client() {
			v.checkDisks(name)
		}
		if n.InstanceID != nil {
			if other, ok := instances[*n.InstanceID]; ok {
				v.refuse(at+"instance_id", "Two nodes on one machine", fmt.Sprintf("nodes.%s and nodes.%s both have the instance_id %s", other, name, *n.InstanceID), "Use a separate machine for each node.")
			}
			instances[*n.InstanceID] = name
		}
		if !v.Set[at+"user"] && !v.Set["ssh.user"] {
			v.refuse(at+"user", "No user", fmt.Sprintf("neither nodes.%s.user nor ssh.user is set", name), "Set ssh.user to root, or to a user with passwordless sudo.")
		}
		if !v.Set[at+"address"] {
			v.refuse(at+"address", "No address", fmt.Sprintf("nodes.%s.address is not set, but the cluster is reached over SSH", name), "Write the name or IP address of the machine.")
			continue
		}
		if n.Address != nil && v.known(at+"port", "ssh.port") { // an unknown address is nil
			target := net.JoinHostPort(spec.Normal(*n.Address), strconv.FormatInt(*cmp.Or(n.Port, &v.SSH.Port), 10))
			if other, ok := targets[target]; ok {
				v.refuse(at+"address", "Two nodes on one machine", fmt.Sprintf("nodes.%s and nodes.%s are both at %s", other, name, target), "Use a separate machine for each node.")
				continue
			}
			targets[target] = name
		}
		cluster := cmp.Or(n.ClusterAddress, n.Address)
		if cluster == nil || !v.known(at+"cluster_address") {
			continue
		}
		if _, err := netip.ParseAddr(*cluster); n.ClusterAddress == nil && err != nil {
			v.refuse(at+"cluster_address", "No IP address", fmt.Sprintf("nodes.%s.address = %q is a host name, but the servers identify each other by IP address", name, *cluster),
				"Set cluster_address to the IP address at which the other machines reach it.")
		}
		address := spec.Normal(*cluster)
		if other, ok := addresses[address]; ok {
			v.refuse(at+"cluster_address", "Two nodes with the same address", fmt.Sprintf("nodes.%s and nodes.%s both have the cluster address %s", other, name, address), "Use a separate address for each node.")
			continue
		}
		addresses[address] = name
	}
}

// checkDisks refuses a server that lists more disks than the cluster has stores, or that selects one device twice.
func (v *validator) checkDisks(name string) {
	n, at := v.Nodes[name], "nodes."+name
	if len(n.Stores) > len(v.Stores) && v.known("stores.#") {
		v.refuse(at+".stores", "More disks than stores", fmt.Sprintf("%s.stores has %d disks, but every node has %d stores", at, len(n.Stores), len(v.Stores)), "Add stores, or remove disks.")
	}
	seen := map[agentapi.DiskMatch]string{}
	check := func(field, ownField string, disk Disk, own *Device) {
		if v.Set[ownField+".match"] {
			field = ownField
		}
		match := disk.device(own).Match
		if match == (agentapi.DiskMatch{}) || !v.known(field+".match", ownField+".match") {
			return
		}
		if other, twice := seen[match]; twice {
			v.refuse(field+".match", "One disk for two purposes", fmt.Sprintf("on node %s, %s.match and %s.match are identical", name, other, field),
				"Use a separate device for each store and for the side disk.")
			return
		}
		seen[match] = field
	}
	for i, s := range v.Stores {
		check(fmt.Sprintf("stores.%d.disk", i), fmt.Sprintf("%s.stores.%d", at, i), s.Disk, n.store(i))
	}
	check("side_disk", at+".side_disk", v.SideDisk, n.SideDisk)
}

// checkCloud checks the name and the required attributes of a Compute Engine cluster. The platform validates the rest
// once all values are known.
func (v *validator) checkCloud(names []string) {
	if p := CloudName("cluster name")(v.Name); p != nil && v.Name != "" {
		v.refuse("name", p.What, fmt.Sprintf("name = %q: it is the prefix of machine and disk names, and %s", v.Name, p.Why), "Use another one.")
	}
	if err := machines.CheckMetadata(v.GCE.Metadata); err != nil {
		v.refuse("gce.metadata", "Invalid metadata", "gce.metadata: "+err.Error(), "Change or remove the entry.")
	}
	if err := machines.CheckResourceTags(v.GCE.ResourceTags); err != nil && v.known("gce.resource_manager_tags") {
		v.refuse("gce.resource_manager_tags", "Invalid resource manager tags", "gce.resource_manager_tags: "+err.Error(),
			`Use the id of google_tags_tag_key and google_tags_tag_value: { "tagKeys/123" = "tagValues/456" }.`)
	}
	v.checkSSHSources()
	for i, zone := range v.GCE.Zones {
		if zone != "" && slices.ContainsFunc(v.GCE.Zones[:i], func(other string) bool { return machines.Zone(other) == machines.Zone(zone) }) {
			v.refuse("gce.zones", "Invalid zone", fmt.Sprintf("gce.zones lists %q twice", zone), "List each zone once.")
		}
	}
	if v.pool != nil { // it has a default for each of the following
		return
	}
	for _, name := range names {
		for _, required := range []struct{ own, shared, next string }{
			{"zone", "gce.zones", "Set gce.zones, over which the nodes are spread, or the zone of every node."},
			{"machine_type", "gce.machine_type", "Set gce.machine_type, for example to n2-standard-4."},
			{"subnetwork", "gce.network", "Set gce.network, or the subnetwork of every node."},
		} {
			if at := "nodes." + name + "." + required.own; !v.Set[at] && !v.Set[required.shared] {
				v.refuse(at, "Missing required argument", fmt.Sprintf("neither %s nor %s is set", at, required.shared), required.next)
			}
		}
	}
}

// checkSSHSources refuses a way into the machines that the cluster's firewall rule would not admit. Only the source of IAP is
// known without being configured.
func (v *validator) checkSSHSources() {
	source := map[machines.Via]string{
		machines.ViaExternal: `the public address of the machine that runs Terraform, such as ["203.0.113.7/32"]`,
		machines.ViaJump:     `the internal address of the jump host, such as ["10.128.0.5/32"]`,
		machines.ViaInternal: `the range in which Terraform runs, such as ["10.128.0.0/20"]`,
	}[machines.Via(deref(v.GCE.SSHVia))]
	unmanaged := v.pool != nil || (v.GCE.ManageFirewall != nil && !*v.GCE.ManageFirewall)
	if source == "" || unmanaged || !v.known("gce.ssh_via", "gce.ssh_ranges", "gce.manage_firewall") {
		return
	}
	if !slices.ContainsFunc(v.GCE.SSHRanges, func(r string) bool { return r != machines.IAPRange }) {
		v.refuse("gce.ssh_ranges", "No firewall rule would admit SSH", fmt.Sprintf("gce.ssh_via is %q, but gce.ssh_ranges has no range for it", *v.GCE.SSHVia),
			"Set gce.ssh_ranges to "+source+`. With ssh_via = "iap", no range is needed.`)
	}
}

// backupAccess warns of a Cloud Storage bucket that machines on Compute Engine have no credentials for. It is not an error,
// because an image or a provisioning step can set GOOGLE_APPLICATION_CREDENTIALS for the engine.
func (v *validator) backupAccess() (all []problem.Error) {
	if v.platform != onGCE || v.Set["gce.service_account"] || v.Set["backup.credentials_file"] || !v.known("backup.#") {
		return nil
	}
	for _, use := range []struct{ field, url, what string }{
		{"backup.destination", deref(v.Backup).Destination, "Backups will fail"},
		{"restore_from", v.RestoreFrom, "A restore will fail"},
	} {
		if strings.HasPrefix(use.url, "gs://") {
			all = append(all, problem.Error{Field: use.field, What: use.what + " without credentials",
				Why: use.field + " is a Cloud Storage bucket, but the machines have no service account and backup.credentials_file is not set",
				Next: "Set gce.service_account to an account with the role Storage Object User on the bucket, or set backup.credentials_file. " +
					"Neither is needed if the engine's environment has GOOGLE_APPLICATION_CREDENTIALS."})
		}
	}
	return all
}

// unusedScopes warns of scopes without a service account. Google's provider would use the default account for them.
func (v *validator) unusedScopes() []problem.Error {
	if len(deref(v.GCE).Scopes) == 0 || v.Set["gce.service_account"] {
		return nil
	}
	return []problem.Error{{Field: "gce.scopes", What: "The scopes have no effect", Why: "gce.scopes is set, but the machines have no service account",
		Next: `Set gce.service_account, which may be "default", or remove gce.scopes.`}}
}
