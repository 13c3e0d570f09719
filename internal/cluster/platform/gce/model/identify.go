// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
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

// Part is the machine of a node, or one of its disks.
type Part struct {
	Node string // "" if the name is not one of the cluster's
	Role string // "" for the machine
}

// Outsider is a resource with one of the cluster's names or with its labels that is not proven to belong to it. It is never
// changed or deleted.
type Outsider struct {
	Part
	Kind, Zone, Name string
	// MayHoldData is set if it may be a server or a data disk of the cluster nevertheless, or a copy of one.
	MayHoldData bool
}

func (o Outsider) String() string { return o.Kind + " " + o.Name + " in " + o.Zone }

// candidate is an instance or a disk whose owner is being determined.
type candidate struct {
	Outsider
	labels  map[string]string
	origin  Origin
	machine *Instance // exactly one of machine and disk is set
	disk    *Disk
	id      string // of its cluster, once that is proven
}

var roleSuffix = lazyregexp.New(`^(.+)-(side|data-[1-9][0-9]*)$`)

// Identify returns o with those instances and disks that belong to a cluster of the configured name, and with the outsiders.
// o must have its addresses and firewall rules.
func (o Observed) Identify(cfg Config, instances []Instance, disks []Disk) Observed {
	nodes, ids := map[string]bool{}, map[string]bool{}
	for name := range cfg.Nodes {
		nodes[name] = true
	}
	for _, a := range o.reservedFor(cfg.Cluster) {
		nodes[a.Node], ids[a.Cluster] = true, true
	}
	for _, f := range o.Firewalls {
		ids[OwnerOf(f.Description)] = true
	}
	all := candidates(cfg.Cluster, nodes, instances, disks)
	for proven := true; proven; { // a machine proves its disks, and a disk its machine
		proven = false
		for _, c := range all {
			if c.id != "" || c.Node == "" {
				continue
			}
			if c.id = o.ownerOf(cfg.Cluster, c, all, ids); c.id != "" {
				proven, nodes[c.Node], ids[c.id] = true, true, true
			}
		}
	}
	o.Instances, o.Disks, o.Outsiders = nil, nil, nil
	for _, c := range all {
		switch labelled := c.labels[LabelName] == cfg.Cluster; {
		case c.id != "" && c.machine != nil:
			i := *c.machine
			i.Labels, i.StoredLabels = c.completed(cfg.Cluster, all)
			o.Instances = append(o.Instances, i)
		case c.id != "":
			d := *c.disk
			d.Labels, d.StoredLabels = c.completed(cfg.Cluster, all)
			o.Disks = append(o.Disks, d)
		case labelled || nodes[c.Node]:
			c.MayHoldData = c.Role != BootRole && c.Role != SideRole && (labelled || !c.foreign(cfg.Cluster))
			o.Outsiders = append(o.Outsiders, c.Outsider)
		}
	}
	return o
}

// candidates derives the node and role of each resource from its name. known holds the known node names, which are
// needed because a shortened resource name no longer contains the node's name.
func candidates(cluster string, known map[string]bool, instances []Instance, disks []Disk) []*candidate {
	var all []*candidate
	for _, i := range instances {
		all = append(all, &candidate{Outsider: Outsider{Kind: "instance", Zone: i.Zone, Name: i.Name}, labels: i.Labels, origin: i.Origin, machine: &i})
	}
	for _, d := range disks {
		all = append(all, &candidate{Outsider: Outsider{Kind: "disk", Zone: d.Zone, Name: d.Name}, labels: d.Labels, origin: d.Origin, disk: &d})
	}
	byInstance := map[string]string{}
	for node := range known {
		byInstance[InstanceName(cluster, node)] = node
	}
	for _, c := range all {
		if node := cmp.Or(c.origin.Node, c.labels[LabelNode]); node != "" {
			byInstance[InstanceName(cluster, node)] = node
		}
	}
	for _, c := range all {
		stem := c.Name
		if c.disk != nil {
			c.Role = BootRole
			// A node's name may end like a disk's role suffix, so check first whether this is a boot disk.
			boots := c.disk.User == c.Name || c.disk.Role() == BootRole && InstanceName(cluster, c.disk.Node()) == c.Name
			if m := roleSuffix.FindStringSubmatch(c.Name); m != nil && !boots {
				stem, c.Role = m[1], m[2]
			}
		}
		c.Node = byInstance[stem]
		// Take the node from the resource's name only if the resource records no node. A resource that records a node
		// that does not match its name is a copy. A detached disk without a role suffix may be a copy too.
		unnamed := c.origin.Node == "" && c.labels[LabelNode] == "" && (c.Role != BootRole || c.disk.User == c.Name)
		if node, ok := strings.CutPrefix(stem, cluster+"-"); ok && c.Node == "" && unnamed {
			c.Node = node
		}
		if c.Node == "" {
			c.Role = c.labels[LabelDisk]
		}
	}
	return all
}

// foreign reports whether a resource whose owner is not proven has a label or description that names another cluster.
func (c *candidate) foreign(cluster string) bool {
	return c.labels[LabelCluster] != "" || cmp.Or(c.labels[LabelName], cluster) != cluster || cmp.Or(c.origin.Cluster, cluster) != cluster
}

// ownerOf returns the ID of the cluster that c is proven to belong to, or "". ids holds the IDs of the clusters that
// are known to have the given name.
func (o Observed) ownerOf(cluster string, c *candidate, all []*candidate, ids map[string]bool) string {
	described := ""
	if c.origin.Cluster == cluster && c.origin.Node == c.Node && c.origin.Zone == c.Zone {
		described = c.origin.ID
	}
	id, name := c.labels[LabelCluster], c.labels[LabelName]
	switch {
	case id != "" && (name == cluster || ids[id] || id == described || name == "" && c.labels[LabelNode] == c.Node):
		return id
	case c.foreign(cluster):
		return ""
	case described != "":
		return described
	case c.machine != nil && c.machine.Image == "" && !slices.Contains(c.machine.Tags, NetworkTag(cluster)):
		return ""
	}
	// A copy of another cluster's resource is not adopted.
	compatible := func(id string) bool { return id != "" && cmp.Or(c.origin.ID, id) == id }
	for _, other := range all {
		if compatible(other.id) && other.Node == c.Node && other.Zone == c.Zone && (c.uses(other) || other.uses(c)) {
			return other.id
		}
	}
	for _, a := range o.reservedFor(cluster) {
		if m := c.machine; m != nil && compatible(a.Cluster) && a.Node == c.Node && a.IP == m.Address && a.Subnetwork == m.Subnetwork {
			return a.Cluster
		}
	}
	return ""
}

// uses reports whether c is a machine to which the disk d is attached in its role.
func (c *candidate) uses(d *candidate) bool {
	return c.machine != nil && d.disk != nil && slices.ContainsFunc(c.machine.Disks, func(a Attachment) bool {
		return a.Disk == d.Name && (a.Device == d.Role || a.Boot && d.Role == BootRole)
	})
}

// completed returns the resource's labels, with any missing ones that the package relies on filled in. stored holds the
// actual labels, or is nil if they needed no change.
func (c *candidate) completed(cluster string, all []*candidate) (labels, stored map[string]string) {
	labels = With(c.labels, LabelCluster, c.id, LabelName, cluster, LabelNode, c.Node, LabelDisk, c.Role)
	var siblings []*candidate
	var newest string
	for _, other := range all {
		if other.id != c.id {
			continue
		}
		if other.Node == c.Node {
			siblings = append(siblings, other)
		}
		if h := ParseOwnership(other.labels[LabelOwnership]); h != nil && (newest == "" || h.Revision > ParseOwnership(newest).Revision) {
			newest = other.labels[LabelOwnership]
		}
	}
	if c.machine != nil && labels[LabelData] == "" && onLocalSSD(*c.machine, siblings) {
		labels[LabelData] = machines.LocalSSD
	}
	if labels[LabelStores] == "" {
		labels[LabelStores] = strconv.Itoa(storesAmong(siblings))
	}
	// An ownership label that is marked unfinished is evidence that the cluster has no data, so it is never copied.
	if c.disk != nil && c.Role != BootRole && labels[LabelOwnership] == "" && newest != "" && !ParseOwnership(newest).Unfinished {
		labels = With(labels, LabelOwnership, newest)
	}
	if maps.Equal(labels, c.labels) {
		return labels, nil
	}
	return labels, With(c.labels)
}

// onLocalSSD reports whether a machine without LabelData may have its stores on local SSDs. Some machine types always
// include SSDs. In that case the boot disk decides, because its labels change only with the machine's.
func onLocalSSD(i Instance, siblings []*candidate) bool {
	if i.SSDs == 0 || slices.ContainsFunc(i.Disks, func(a Attachment) bool { return storeNumber(a.Device) > 0 }) {
		return false
	}
	return !hardware.BundlesSSDs(i.MachineType) || !slices.ContainsFunc(siblings, func(c *candidate) bool {
		return c.Role == BootRole && c.labels[LabelCluster] != "" && c.labels[LabelData] == ""
	})
}

// storesAmong returns the number of stores that the parts of one node show. It is 0 for a client node.
func storesAmong(parts []*candidate) int {
	n := 0
	for _, c := range parts {
		n = max(n, storesOf(c.labels), storeNumber(c.Role))
		if c.Role == SideRole {
			n = max(n, 1)
		}
	}
	return n
}

// reservedFor returns the addresses that are reserved for the nodes of a cluster with that name.
func (o Observed) reservedFor(cluster string) []Address {
	return slices.DeleteFunc(slices.Clone(o.Reserved), func(a Address) bool { return a.Cluster == "" || a.Name != AddressName(cluster, a.Node) })
}

// conflicts returns an error for each outsider that has a name which the node needs.
func (o Observed) conflicts(id string, n WantedNode) Problems {
	var all Problems
	advice := "Use another name for the cluster or the node."
	if len(o.Instances)+len(o.Disks)+len(o.Firewalls)+len(o.Reserved) > 0 { // a new cluster has no ID yet
		advice = claimAdvice(n.Instance.Labels[LabelName], id) + " Otherwise use another name for the cluster or the node."
	}
	for _, x := range o.Outsiders {
		needed := x.Name == n.Instance.Name || x.Kind == "disk" && slices.ContainsFunc(n.Disks, func(d Disk) bool { return d.Name == x.Name })
		if needed && x.Zone == n.Instance.Zone {
			all.Add(&problem.Cause{What: x.String(), Err: fmt.Errorf("%w: nothing shows that it belongs to the cluster", ErrTaken),
				Next: advice + " It was not modified."})
		}
	}
	return all
}

func claimAdvice(cluster, id string) string {
	return fmt.Sprintf("If it belongs to the cluster, add the labels %s=%s and %s=%s to it.", LabelCluster, id, LabelName, cluster)
}

// ClusterID returns the ID of the existing cluster with the given name, or the empty string.
func ClusterID(cluster string, have Observed) (string, error) {
	ids := have.ids()
	for _, f := range have.Firewalls { // an interrupted run may have left only rules
		if id := OwnerOf(f.Description); id != "" && len(ids) == 0 {
			ids = []string{id}
		}
	}
	for _, a := range have.reservedFor(cluster) {
		if len(ids) == 0 {
			ids = []string{a.Cluster}
		}
	}
	switch len(ids) {
	case 0:
		return "", nil
	case 1:
		return ids[0], nil
	}
	return "", &problem.Cause{What: "the identity of cluster " + cluster + " is ambiguous", Err: fmt.Errorf("%w: %v", errTwice, ids),
		Next: "Remove the labels that start with holdfast- from resources that do not belong to the cluster. This step changed nothing."}
}
