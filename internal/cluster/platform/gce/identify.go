// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Other tools replace labels, so labels alone decide neither what belongs to a cluster nor what a disk holds. The name of an
// instance or disk gives its node and role. It belongs to a cluster if it has such a name and one of these proves it:
//
//   - its label holdfast-cluster
//   - without that label, its description (origin.go)
//   - a disk is attached to the node's machine under the device name of its role
//   - a machine has the cluster's network tag or Holdfast's metadata, and the node's reserved address or one of its disks
//
// A label or description that names another cluster rules out the last two. The labels that are missing are filled in
// here, so the rest of the package can rely on them, and the plan restores them.

// part is the machine of a node, or one of its disks.
type part struct {
	node string // "" if the name is not one of the cluster's
	role string // "" for the machine
}

// outsider is a resource with one of the cluster's names or with its labels that is not proven to belong to it. It is never
// changed or deleted.
type outsider struct {
	part
	kind, zone, name string
	// mayHoldData is set if it may be a server or a data disk of the cluster nevertheless, or a copy of one.
	mayHoldData bool
}

func (o outsider) String() string { return o.kind + " " + o.name + " in " + o.zone }

// candidate is an instance or a disk whose owner is being determined.
type candidate struct {
	outsider
	labels  map[string]string
	origin  origin
	machine *instance // exactly one of machine and disk is set
	disk    *disk
	id      string // of its cluster, once that is proven
}

var roleSuffix = regexp.MustCompile(`^(.+)-(side|data-[1-9][0-9]*)$`)

// identify returns o with those instances and disks that belong to a cluster of the configured name, and with the outsiders.
// o must have its addresses and firewall rules.
func (o observed) identify(cfg Config, instances []instance, disks []disk) observed {
	nodes, ids := map[string]bool{}, map[string]bool{}
	for name := range cfg.Nodes {
		nodes[name] = true
	}
	for _, a := range o.reservedFor(cfg.Cluster) {
		nodes[a.node], ids[a.cluster] = true, true
	}
	for _, f := range o.firewalls {
		ids[ownerOf(f.description)] = true
	}
	all := candidates(cfg.Cluster, nodes, instances, disks)
	for proven := true; proven; { // a machine proves its disks, and a disk its machine
		proven = false
		for _, c := range all {
			if c.id != "" || c.node == "" {
				continue
			}
			if c.id = o.ownerOf(cfg.Cluster, c, all, ids); c.id != "" {
				proven, nodes[c.node], ids[c.id] = true, true, true
			}
		}
	}
	o.instances, o.disks, o.outsiders = nil, nil, nil
	for _, c := range all {
		switch labelled := c.labels[labelName] == cfg.Cluster; {
		case c.id != "" && c.machine != nil:
			i := *c.machine
			i.labels, i.stored = c.completed(cfg.Cluster, all)
			o.instances = append(o.instances, i)
		case c.id != "":
			d := *c.disk
			d.labels, d.stored = c.completed(cfg.Cluster, all)
			o.disks = append(o.disks, d)
		case labelled || nodes[c.node]:
			c.mayHoldData = c.role != bootRole && c.role != sideRole && (labelled || !c.foreign(cfg.Cluster))
			o.outsiders = append(o.outsiders, c.outsider)
		}
	}
	return o
}

// candidates derives node and role from each name. known are node names, which a shortened name no longer contains.
func candidates(cluster string, known map[string]bool, instances []instance, disks []disk) []*candidate {
	var all []*candidate
	for _, i := range instances {
		all = append(all, &candidate{outsider: outsider{kind: "instance", zone: i.zone, name: i.name}, labels: i.labels, origin: i.origin, machine: &i})
	}
	for _, d := range disks {
		all = append(all, &candidate{outsider: outsider{kind: "disk", zone: d.zone, name: d.name}, labels: d.labels, origin: d.origin, disk: &d})
	}
	byInstance := map[string]string{}
	for node := range known {
		byInstance[instanceName(cluster, node)] = node
	}
	for _, c := range all {
		if node := cmp.Or(c.origin.node, c.labels[labelNode]); node != "" {
			byInstance[instanceName(cluster, node)] = node
		}
	}
	for _, c := range all {
		stem := c.name
		if c.disk != nil {
			c.role = bootRole
			// The name of a node may end like that of a disk.
			boots := c.disk.user == c.name || c.disk.role() == bootRole && instanceName(cluster, c.disk.node()) == c.name
			if m := roleSuffix.FindStringSubmatch(c.name); m != nil && !boots {
				stem, c.role = m[1], m[2]
			}
		}
		c.node = byInstance[stem]
		// A resource that names a node whose name it does not have is a copy, and so may be a detached disk without a role.
		unnamed := c.origin.node == "" && c.labels[labelNode] == "" && (c.role != bootRole || c.disk.user == c.name)
		if node, ok := strings.CutPrefix(stem, cluster+"-"); ok && c.node == "" && unnamed {
			c.node = node
		}
		if c.node == "" {
			c.role = c.labels[labelDisk]
		}
	}
	return all
}

// foreign reports whether a resource without a proven owner names one.
func (c *candidate) foreign(cluster string) bool {
	return c.labels[labelCluster] != "" || cmp.Or(c.labels[labelName], cluster) != cluster || cmp.Or(c.origin.cluster, cluster) != cluster
}

// ownerOf returns the ID of the cluster that c is proven to belong to, or "". ids are known to have the cluster's name.
func (o observed) ownerOf(cluster string, c *candidate, all []*candidate, ids map[string]bool) string {
	described := ""
	if c.origin.cluster == cluster && c.origin.node == c.node && c.origin.zone == c.zone {
		described = c.origin.id
	}
	id, name := c.labels[labelCluster], c.labels[labelName]
	switch {
	case id != "" && (name == cluster || ids[id] || id == described || name == "" && c.labels[labelNode] == c.node):
		return id
	case c.foreign(cluster):
		return ""
	case described != "":
		return described
	case c.machine != nil && c.machine.image == "" && !slices.Contains(c.machine.tags, tagOf(cluster)):
		return ""
	}
	// A copy of another cluster's resource is not adopted.
	compatible := func(id string) bool { return id != "" && cmp.Or(c.origin.id, id) == id }
	for _, other := range all {
		if compatible(other.id) && other.node == c.node && other.zone == c.zone && (c.uses(other) || other.uses(c)) {
			return other.id
		}
	}
	for _, a := range o.reservedFor(cluster) {
		if m := c.machine; m != nil && compatible(a.cluster) && a.node == c.node && a.ip == m.address && a.subnetwork == m.subnetwork {
			return a.cluster
		}
	}
	return ""
}

// uses reports whether c is a machine to which the disk d is attached in its role.
func (c *candidate) uses(d *candidate) bool {
	return c.machine != nil && d.disk != nil && slices.ContainsFunc(c.machine.disks, func(a attachment) bool {
		return a.disk == d.name && (a.device == d.role || a.boot && d.role == bootRole)
	})
}

// completed returns the labels with those that the package relies on. stored is nil unless the resource has other ones.
func (c *candidate) completed(cluster string, all []*candidate) (labels, stored map[string]string) {
	labels = with(c.labels, labelCluster, c.id, labelName, cluster, labelNode, c.node, labelDisk, c.role)
	var siblings []*candidate
	var hold string
	for _, other := range all {
		if other.id != c.id {
			continue
		}
		if other.node == c.node {
			siblings = append(siblings, other)
		}
		if h := parseOwnership(other.labels[labelHold]); h != nil && (hold == "" || h.Revision > parseOwnership(hold).Revision) {
			hold = other.labels[labelHold]
		}
	}
	if c.machine != nil && labels[labelData] == "" && onLocalSSD(*c.machine, siblings) {
		labels[labelData] = machines.LocalSSD
	}
	if labels[labelStores] == "" {
		labels[labelStores] = strconv.Itoa(storesAmong(siblings))
	}
	// An unfinished hold is evidence that the cluster has no data, so it is never copied.
	if c.disk != nil && c.role != bootRole && labels[labelHold] == "" && hold != "" && !parseOwnership(hold).Unfinished {
		labels = with(labels, labelHold, hold)
	}
	if maps.Equal(labels, c.labels) {
		return labels, nil
	}
	return labels, with(c.labels)
}

// onLocalSSD reports whether a machine without labelData may have its stores on local SSDs. Some machine types always
// include SSDs. In that case the boot disk decides, because its labels change only with the machine's.
func onLocalSSD(i instance, siblings []*candidate) bool {
	if i.ssds == 0 || slices.ContainsFunc(i.disks, func(a attachment) bool { return storeNumber(a.device) > 0 }) {
		return false
	}
	return !bundlesSSDs(i.machineType) || !slices.ContainsFunc(siblings, func(c *candidate) bool {
		return c.role == bootRole && c.labels[labelCluster] != "" && c.labels[labelData] == ""
	})
}

// storesAmong returns the number of stores that the parts of one node show. It is 0 for a client node.
func storesAmong(parts []*candidate) int {
	n := 0
	for _, c := range parts {
		n = max(n, storesOf(c.labels), storeNumber(c.role))
		if c.role == sideRole {
			n = max(n, 1)
		}
	}
	return n
}

// reservedFor returns the addresses that are reserved for the nodes of a cluster with that name.
func (o observed) reservedFor(cluster string) []address {
	return slices.DeleteFunc(slices.Clone(o.reserved), func(a address) bool { return a.cluster == "" || a.name != addressName(cluster, a.node) })
}

// conflicts returns an error for each outsider that has a name which the node needs.
func (o observed) conflicts(id string, n wantedNode) problems {
	var all problems
	advice := "Use another name for the cluster or the node."
	if len(o.instances)+len(o.disks)+len(o.firewalls)+len(o.reserved) > 0 { // a new cluster has no ID yet
		advice = claimAdvice(n.instance.labels[labelName], id) + " Otherwise use another name for the cluster or the node."
	}
	for _, x := range o.outsiders {
		needed := x.name == n.instance.name || x.kind == "disk" && slices.ContainsFunc(n.disks, func(d disk) bool { return d.name == x.name })
		if needed && x.zone == n.instance.zone {
			all.add(&problem.Cause{What: x.String(), Err: fmt.Errorf("%w: nothing shows that it belongs to the cluster", ErrTaken),
				Next: advice + " It was not modified."})
		}
	}
	return all
}

func claimAdvice(cluster, id string) string {
	return fmt.Sprintf("If it belongs to the cluster, add the labels %s=%s and %s=%s to it.", labelCluster, id, labelName, cluster)
}
