// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

// disk is a persistent disk, as it is or as it should be.
type disk struct {
	name, zone string
	kind       DiskKind
	sizeGB     int64
	labels     map[string]string
	origin     origin

	// Only of one that is there:
	id          uint64
	stored      map[string]string // its real labels, if identify has completed them
	fingerprint string            // of the labels
	status      string            // READY, CREATING, DELETING …
	user        string            // the instance that has it; "": none
	used        bool              // it was attached at some time, or created from a snapshot, an image or another disk
}

// actual returns the labels that the disk has in the project.
func (d disk) actual() map[string]string { return orLabels(d.stored, d.labels) }

func (d disk) role() string { return d.labels[labelDisk] }
func (d disk) node() string { return d.labels[labelNode] }

// attachment is a disk in its place in an instance.
type attachment struct {
	device, disk string
	boot         bool
	autoDelete   bool
	readOnly     bool
}

// instance is a machine, as it is or as it should be.
type instance struct {
	safeguards

	name, zone  string
	machineType string
	image       string // as it was asked for; "" if that is no longer recorded
	origin      origin
	account     string
	scopes      []string // of the account, sorted
	labels      map[string]string
	tags        []string
	metadata    map[string]string // the cluster's part of it
	address     string            // internal; of one that should be: "" is any
	subnetwork  string            // path
	network     string            // path; of one that should be: "" is not known
	public      bool              // it has, or is to have, an external address
	protected   bool
	disks       []attachment // without local SSDs
	ssds        int          // local SSDs; of one that should be: those that do not come with its type
	noRestart   bool         // it is not restarted automatically after its host fails
	bootType    string       // of one that should be: "" unless configured
	bootGB      int64        // of one that should be: 0 unless configured

	// Only of one that is there:
	stored                              map[string]string // its real labels, if identify has completed them
	scheduling                          *computepb.Scheduling
	id                                  uint64
	status                              string            // RUNNING, TERMINATED, PROVISIONING …
	labelPrint, tagPrint, metadataPrint string            // fingerprints
	others                              map[string]string // metadata that is not the cluster's
	external                            string            // address; one that is stopped has none
}

// actual returns the labels that the instance has in the project.
func (i instance) actual() map[string]string { return orLabels(i.stored, i.labels) }

func (i instance) node() string { return i.labels[labelNode] }

func (i instance) stopped() bool   { return i.status == "TERMINATED" || i.status == "STOPPED" }
func (i instance) suspended() bool { return i.status == "SUSPENDED" }

// changing tells whether an operation is at work on it.
func (i instance) changing() bool { return i.status != "RUNNING" && !i.stopped() && !i.suspended() }

// observed is what is in the project by the cluster's name.
type observed struct {
	instances []instance
	disks     []disk
	outsiders []outsider
	firewalls []firewall
	reserved  []address // of clusters
	// everybodys are all internal addresses that are reserved in the project.
	everybodys []address
	unreserved bool     // none is reserved: whoever applies may not
	silent     []string // zones that did not answer, sorted
	// members are the instances in each configured group whose zone responds.
	members map[group][]string
}

// of are the cluster's that has the ID.
func (o observed) of(id string) observed {
	out := observed{outsiders: o.outsiders, everybodys: o.everybodys, unreserved: o.unreserved, silent: o.silent, members: o.members}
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

// node are the machine and the disks of one node.
func (o observed) node(name string) observed {
	return observed{
		instances: slices.DeleteFunc(slices.Clone(o.instances), func(i instance) bool { return i.node() != name }),
		disks:     slices.DeleteFunc(slices.Clone(o.disks), func(d disk) bool { return d.node() != name }),
		reserved:  slices.DeleteFunc(slices.Clone(o.reserved), func(a address) bool { return a.node != name }),
		silent:    o.silent,
	}
}

// ids are the clusters that disks and instances belong to, sorted.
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

// destroying tells whether the destruction of a cluster was begun.
func (o observed) destroying() bool { return len(o.doomed()) > 0 }

// doomed are the clusters whose destruction was begun, sorted.
func (o observed) doomed() []string {
	ids := map[string]bool{}
	for _, d := range o.disks {
		if d.labels[labelState] == destroying {
			ids[d.labels[labelCluster]] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// wanted is what there should be. Nodes that it does not name are left as they are.
type wanted struct {
	id        string
	nodes     []wantedNode // sorted
	firewalls []firewall
}

type wantedNode struct {
	name     string
	known    bool // it was made before, whatever the project has of it
	client   bool // it has no disks but the one that it boots from
	instance instance
	disks    []disk
	group    group // zero if it is in none
	// choosesKeys is set if the configuration says whether project-wide SSH keys are blocked.
	choosesKeys bool
}

const gib = 1 << 30

// gigabytes is a size as Google counts it, rounded up: a GB there is a GiB.
func gigabytes(bytes int64) int64 { return (bytes + gib - 1) / gib }

// want is what the configuration means for a cluster. network is the path of the machines' network.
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

// isClient tells whether a node is no server, and has no disks of its own.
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
		out.disks = append(out.disks, disk{name: diskName(c.Cluster, name, role), zone: n.Zone, origin: from, kind: kind, sizeGB: gigabytes(size), labels: with(labels, labelDisk, role, labelHold, holdLabel(p.Hold))})
	}
	ask := 0
	if n.Local() {
		labels[labelData] = machines.LocalSSD
		ask, _ = askSSDs(n.MachineType, len(p.Stores)) // validate has refused a type that takes none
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
	case c.OSLogin: // which has the keys; this says who logs in
		i.metadata[metaKeys] = keys(c.User, "os-login")
	}
	for _, d := range out.disks {
		i.disks = append(i.disks, attachment{device: d.role(), disk: d.name})
	}
	out.instance = i
	return out
}

// subnetwork is the path of a node's subnetwork within the API; "" is the network's own in the region.
func (c Config) subnetwork(n Node) string {
	switch {
	case n.Subnetwork == "":
		return ""
	case strings.Contains(n.Subnetwork, "/"):
		return path(n.Subnetwork, c.Project)
	}
	return fmt.Sprintf("projects/%s/regions/%s/subnetworks/%s", c.networkProject(), regionOf(n.Zone), n.Subnetwork)
}

// network is the path of the network within the API; "" where only subnetworks are named.
func (c Config) network() string {
	switch {
	case c.Network == "":
		return ""
	case strings.Contains(c.Network, "/"):
		return path(c.Network, c.Project)
	}
	return fmt.Sprintf("projects/%s/global/networks/%s", c.Project, c.Network)
}

// path is a link without the API's address, and with the project.
func path(link, project string) string {
	if _, rest, ok := strings.Cut(link, "/compute/v1/"); ok {
		link = rest
	}
	if !strings.HasPrefix(link, "projects/") {
		link = "projects/" + project + "/" + link
	}
	return link
}
