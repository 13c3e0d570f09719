// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

// disk is the observed or desired state of a persistent disk.
type disk struct {
	name, zone string
	kind       DiskKind
	sizeGB     int64
	labels     map[string]string
	origin     origin

	// The remaining fields are set only for an observed disk.
	id          uint64
	stored      map[string]string // its real labels, if identify has completed them
	fingerprint string            // of the labels
	status      string            // READY, CREATING, DELETING …
	user        string            // the attached instance, or ""
	used        bool              // it was attached at some time, or created from a snapshot, an image or another disk
}

// actual returns the labels that the disk has in the project.
func (d disk) actual() map[string]string { return orLabels(d.stored, d.labels) }

func (d disk) role() string { return d.labels[labelDisk] }
func (d disk) node() string { return d.labels[labelNode] }

// attachment describes how a disk is attached to an instance.
type attachment struct {
	device, disk string
	boot         bool
	autoDelete   bool
	readOnly     bool
}

// instance is the observed or desired state of a machine.
type instance struct {
	safeguards

	name, zone  string
	machineType string
	image       string // as configured; "" if that is no longer recorded
	origin      origin
	account     string
	scopes      []string // of the account, sorted
	labels      map[string]string
	tags        []string
	metadata    map[string]string // managed keys only
	address     string            // internal; if desired, "" means any
	subnetwork  string            // path
	network     string            // path; if desired, "" means unknown
	public      bool              // it has, or is to have, an external address
	protected   bool
	disks       []attachment // without local SSDs
	ssds        int          // number of local SSDs; if desired, excludes bundled ones
	noRestart   bool         // it is not restarted automatically after its host fails
	bootType    string       // if desired, "" unless configured
	bootGB      int64        // if desired, 0 unless configured

	// The remaining fields are set only for an observed instance.
	stored                              map[string]string // its real labels, if identify has completed them
	scheduling                          scheduling
	id                                  uint64
	status                              string            // RUNNING, TERMINATED, PROVISIONING …
	labelPrint, tagPrint, metadataPrint string            // fingerprints
	others                              map[string]string // unmanaged metadata
	external                            string            // external address; "" while stopped
}

// scheduling is the API's own message with an instance's scheduling options. It is kept whole, because a change must send
// back the options that Holdfast does not manage.
type scheduling interface{ GetPreemptible() bool }

func (i instance) preemptible() bool { return i.scheduling != nil && i.scheduling.GetPreemptible() }

// actual returns the labels that the instance has in the project.
func (i instance) actual() map[string]string { return orLabels(i.stored, i.labels) }

func (i instance) node() string { return i.labels[labelNode] }

func (i instance) stopped() bool   { return i.status == "TERMINATED" || i.status == "STOPPED" }
func (i instance) suspended() bool { return i.status == "SUSPENDED" }

// changing reports whether the instance is in a transitional state.
func (i instance) changing() bool { return i.status != "RUNNING" && !i.stopped() && !i.suspended() }

// observed holds the project's resources that have the cluster's name.
type observed struct {
	instances []instance
	disks     []disk
	outsiders []outsider
	firewalls []firewall
	reserved  []address // reservations that belong to clusters
	// allReserved holds all reserved internal addresses in the project.
	allReserved  []address
	unreserved   bool     // the credentials do not allow reservations
	unresponsive []string // zones that did not respond, sorted
	// members are the instances in each configured group whose zone responds.
	members map[group][]string
}

// of returns the resources of the cluster with the given ID.
func (o observed) of(id string) observed {
	out := observed{outsiders: o.outsiders, allReserved: o.allReserved, unreserved: o.unreserved, unresponsive: o.unresponsive, members: o.members}
	for _, a := range o.reserved {
		if a.cluster == id {
			out.reserved = append(out.reserved, a)
		}
	}
	for _, i := range o.instances {
		if i.labels[labelCluster] == id {
			out.instances = append(out.instances, i)
		}
	}
	for _, d := range o.disks {
		if d.labels[labelCluster] == id {
			out.disks = append(out.disks, d)
		}
	}
	for _, f := range o.firewalls {
		if ownerOf(f.description) == id {
			out.firewalls = append(out.firewalls, f)
		}
	}
	return out
}

// node returns the machine, disks and reservations of one node.
func (o observed) node(name string) observed {
	return observed{
		instances:    slices.DeleteFunc(slices.Clone(o.instances), func(i instance) bool { return i.node() != name }),
		disks:        slices.DeleteFunc(slices.Clone(o.disks), func(d disk) bool { return d.node() != name }),
		reserved:     slices.DeleteFunc(slices.Clone(o.reserved), func(a address) bool { return a.node != name }),
		unresponsive: o.unresponsive,
	}
}

// ids returns the sorted IDs of the clusters that own the disks and instances.
func (o observed) ids() []string {
	ids := map[string]bool{}
	for _, i := range o.instances {
		ids[i.labels[labelCluster]] = true
	}
	for _, d := range o.disks {
		ids[d.labels[labelCluster]] = true
	}
	return slices.Sorted(maps.Keys(ids))
}

// destroying reports whether any cluster is partially destroyed.
func (o observed) destroying() bool { return len(o.destroyingIDs()) > 0 }

// destroyingIDs returns the sorted IDs of the partially destroyed clusters.
func (o observed) destroyingIDs() []string {
	ids := map[string]bool{}
	for _, d := range o.disks {
		if d.labels[labelState] == destroying {
			ids[d.labels[labelCluster]] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// wanted is the desired state. Nodes that it does not list are left unchanged.
type wanted struct {
	id        string
	nodes     []wantedNode // sorted
	firewalls []firewall
}

type wantedNode struct {
	name     string
	known    bool // it was created before, even if no resources remain
	client   bool // it has only a boot disk
	instance instance
	disks    []disk
	group    group // zero if it is not in an instance group
	// choosesKeys is set if the configuration specifies whether project-wide SSH keys are blocked.
	choosesKeys bool
}

const gib = 1 << 30

// gigabytes converts bytes to Google's GB, which are GiB, rounding up.
func gigabytes(bytes int64) int64 { return (bytes + gib - 1) / gib }

// want returns the desired state of a cluster. network is the path of the machines' network.
func (c Config) want(p platform.Cluster, network string) wanted {
	w := wanted{id: p.ID, firewalls: c.managed(c.rules(p.ID, p.Ports, network))}
	for _, n := range p.Nodes {
		node := c.node(p, n.Name, network)
		node.known, node.client = n.Known, n.Client
		if !n.Client {
			node.group = c.groups()[node.instance.zone]
		}
		w.nodes = append(w.nodes, node)
	}
	slices.SortFunc(w.nodes, func(a, b wantedNode) int { return cmp.Compare(a.name, b.name) })
	return w
}

// isClient reports whether the named node is a client, which has no data or side disks.
func isClient(p platform.Cluster, name string) bool {
	return slices.ContainsFunc(p.Nodes, func(n platform.Node) bool { return n.Name == name && n.Client })
}

func (c Config) node(p platform.Cluster, name, network string) wantedNode {
	n := c.Nodes[name]
	client := isClient(p, name)
	if client {
		p.Stores = nil
	}
	labels := with(c.Labels, labelCluster, p.ID, labelName, c.Cluster, labelNode, name, labelStores, fmt.Sprint(len(p.Stores)), labelFirewall, c.firewallLabel())
	out := wantedNode{name: name, choosesKeys: c.BlockProjectKeys != nil}
	from := origin{id: p.ID, cluster: c.Cluster, node: name, zone: n.Zone, blocksKeys: true}
	add := func(role string, kind DiskKind, size int64) {
		out.disks = append(out.disks, disk{name: diskName(c.Cluster, name, role), zone: n.Zone, origin: from, kind: kind, sizeGB: gigabytes(size), labels: with(labels, labelDisk, role, labelHold, ownershipLabel(p.Ownership))})
	}
	ask := 0
	if n.Local() {
		labels[labelData] = machines.LocalSSD
		ask, _ = ssdsToRequest(n.MachineType, len(p.Stores)) // validate has rejected types without local SSDs
	} else {
		for i, s := range p.Stores {
			add(dataRole(i), c.store(i), s.SizeBytes)
		}
	}
	if !client {
		add(sideRole, c.SideDisk, p.SideDisk.SizeBytes)
	}
	i := instance{
		origin: from, network: network, name: instanceName(c.Cluster, name), zone: n.Zone, machineType: n.MachineType, image: n.Image, account: c.ServiceAccount, labels: labels,
		tags: slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(c.Tags), tagOf(c.Cluster))))), protected: c.DeletionProtection,
		metadata: map[string]string{metaAttributes: "TRUE", metaOSLogin: flag(c.OSLogin), metaBlockKeys: flag(c.BlockProjectKeys == nil || *c.BlockProjectKeys), metaImage: n.Image},
		address:  n.Address, subnetwork: c.subnetwork(n), public: c.External, ssds: ask, bootType: c.BootDisk, bootGB: c.BootSizeGB,
	}
	if i.account != "" {
		i.scopes = slices.Compact(slices.Sorted(slices.Values(c.Scopes)))
	}
	switch {
	case c.PublicKey != "":
		i.metadata[metaKeys] = keys(c.User, c.PublicKey)
	case c.OSLogin: // OS Login holds the keys; this entry only records the user
		i.metadata[metaKeys] = keys(c.User, "os-login")
	}
	for _, d := range out.disks {
		i.disks = append(i.disks, attachment{device: d.role(), disk: d.name})
	}
	out.instance = i
	return out
}

// subnetwork returns the API path of a node's subnetwork. The empty string selects the network's automatic subnetwork
// in the region.
func (c Config) subnetwork(n Node) string {
	switch {
	case n.Subnetwork == "":
		return ""
	case strings.Contains(n.Subnetwork, "/"):
		return path(n.Subnetwork, c.Project)
	}
	return fmt.Sprintf("projects/%s/regions/%s/subnetworks/%s", c.networkProject(), regionOf(n.Zone), n.Subnetwork)
}

// network returns the API path of the network, or the empty string if only subnetworks are configured.
func (c Config) network() string {
	switch {
	case c.Network == "":
		return ""
	case strings.Contains(c.Network, "/"):
		return path(c.Network, c.Project)
	}
	return fmt.Sprintf("projects/%s/global/networks/%s", c.Project, c.Network)
}

// path normalizes a link to the form projects/P/…, using project if the link names none.
func path(link, project string) string {
	if _, rest, ok := strings.Cut(link, "/compute/v1/"); ok {
		link = rest
	}
	if !strings.HasPrefix(link, "projects/") {
		link = "projects/" + project + "/" + link
	}
	return link
}
