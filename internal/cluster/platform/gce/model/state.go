// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

// Disk is the observed or desired state of a persistent disk.
type Disk struct {
	Name, Zone string
	Kind       machines.Disk
	SizeGB     int64
	Key        machines.Key
	Labels     map[string]string
	Origin     Origin

	// The remaining fields are set only for an observed disk.
	ID           uint64
	Created      time.Time
	StoredLabels map[string]string // its real labels, if Identify has completed them
	Fingerprint  string            // of the labels
	Status       string            // READY, CREATING, DELETING …
	User         string            // the attached instance, or ""
	Used         bool              // it was attached at some time, or created from a snapshot, an image or another disk
	SourceImage  string            // path, or ""
}

// actual returns the labels that the disk has in the project.
func (d Disk) actual() map[string]string { return orLabels(d.StoredLabels, d.Labels) }

// Role returns BootRole, SideRole or a DataRole.
func (d Disk) Role() string { return d.Labels[LabelDisk] }

// Node returns the name of the disk's node.
func (d Disk) Node() string { return d.Labels[LabelNode] }

// Attachment describes how a disk is attached to an instance.
type Attachment struct {
	Device, Disk string
	Boot         bool
	AutoDelete   bool
	ReadOnly     bool
	Key          machines.Key // the disk's key; set only if desired
}

// Instance is the observed or desired state of a machine.
type Instance struct {
	Safeguards

	Name, Zone  string
	MachineType string
	Image       string // as configured; "" if that is no longer recorded
	Origin      Origin
	Account     string
	Scopes      []string // of the account, sorted
	Labels      map[string]string
	Tags        []string
	Metadata    map[string]string // managed keys only
	Address     string            // internal; if desired, "" means any
	Subnetwork  string            // path
	Network     string            // path; if desired, "" means unknown
	Public      bool              // it has, or is to have, an external address
	Protected   bool
	Disks       []Attachment // without local SSDs
	SSDs        int          // number of local SSDs; if desired, excludes bundled ones
	NoRestart   bool         // it is not restarted automatically after its host fails
	BootType    string       // if desired, "" unless configured
	BootKey     machines.Key // set only if desired
	BootGB      int64        // if desired, 0 unless configured

	ResourceTags  map[string]string
	Recreated     platform.Trigger // the recreate trigger that it was created with
	RetiredLabels []string         // set only if desired; see platform.Cluster
	Reserved      bool             // set only if desired: Address is reserved

	// The remaining fields are set only for an observed instance.
	StoredLabels                                          map[string]string // its real labels, if Identify has completed them
	LastStart                                             string            // a timestamp, which identifies the boot
	Scheduling                                            scheduling
	ID                                                    uint64
	Status                                                string            // RUNNING, TERMINATED, PROVISIONING …
	LabelFingerprint, TagFingerprint, MetadataFingerprint string            // fingerprints
	OtherMetadata                                         map[string]string // unmanaged metadata
	External                                              string            // external address; "" while stopped
	AccessConfig                                          string            // name of the access configuration that gives it the external address
}

// scheduling is the API's own message with an instance's scheduling options. It is kept whole, because a change must send
// back the options that Holdfast does not manage.
type scheduling interface{ GetPreemptible() bool }

func (i Instance) preemptible() bool { return i.Scheduling != nil && i.Scheduling.GetPreemptible() }

// actual returns the labels that the instance has in the project.
func (i Instance) actual() map[string]string { return orLabels(i.StoredLabels, i.Labels) }

// Node returns the name of the machine's node.
func (i Instance) Node() string { return i.Labels[LabelNode] }

// Stopped reports whether the machine has been shut down.
func (i Instance) Stopped() bool { return i.Status == "TERMINATED" || i.Status == "STOPPED" }

func (i Instance) suspended() bool { return i.Status == "SUSPENDED" }

// changing reports whether the instance is in a transitional state.
func (i Instance) changing() bool { return i.Status != "RUNNING" && !i.Stopped() && !i.suspended() }

// Observed holds the project's resources that have the cluster's name.
type Observed struct {
	Instances []Instance
	Disks     []Disk
	Outsiders []Outsider
	Firewalls []Firewall
	Reserved  []Address // reservations that belong to clusters
	// AllReserved holds all reserved internal addresses in the project.
	AllReserved  []Address
	Unreserved   bool     // the credentials do not allow reservations
	Unresponsive []string // zones that did not respond, sorted
	// Members are the instances in each configured group whose zone responds.
	Members map[Group][]string
}

// Of returns the resources of the cluster with the given ID.
func (o Observed) Of(id string) Observed {
	out := Observed{Outsiders: o.Outsiders, AllReserved: o.AllReserved, Unreserved: o.Unreserved, Unresponsive: o.Unresponsive, Members: o.Members}
	for _, a := range o.Reserved {
		if a.Cluster == id {
			out.Reserved = append(out.Reserved, a)
		}
	}
	for _, i := range o.Instances {
		if i.Labels[LabelCluster] == id {
			out.Instances = append(out.Instances, i)
		}
	}
	for _, d := range o.Disks {
		if d.Labels[LabelCluster] == id {
			out.Disks = append(out.Disks, d)
		}
	}
	for _, f := range o.Firewalls {
		if OwnerOf(f.Description) == id {
			out.Firewalls = append(out.Firewalls, f)
		}
	}
	return out
}

// Node returns the machine, disks and reservations of one node.
func (o Observed) Node(name string) Observed {
	return Observed{
		Instances:    slices.DeleteFunc(slices.Clone(o.Instances), func(i Instance) bool { return i.Node() != name }),
		Disks:        slices.DeleteFunc(slices.Clone(o.Disks), func(d Disk) bool { return d.Node() != name }),
		Reserved:     slices.DeleteFunc(slices.Clone(o.Reserved), func(a Address) bool { return a.Node != name }),
		Unresponsive: o.Unresponsive,
	}
}

// ids returns the sorted IDs of the clusters that own the disks and instances.
func (o Observed) ids() []string {
	ids := map[string]bool{}
	for _, i := range o.Instances {
		ids[i.Labels[LabelCluster]] = true
	}
	for _, d := range o.Disks {
		ids[d.Labels[LabelCluster]] = true
	}
	return slices.Sorted(maps.Keys(ids))
}

// Destroying reports whether any cluster is partially destroyed.
func (o Observed) Destroying() bool { return len(o.DestroyingIDs()) > 0 }

// DestroyingIDs returns the sorted IDs of the partially destroyed clusters.
func (o Observed) DestroyingIDs() []string {
	ids := map[string]bool{}
	for _, d := range o.Disks {
		if d.Labels[LabelState] == Destroying {
			ids[d.Labels[LabelCluster]] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// Wanted is the desired state. Nodes that it does not list are left unchanged.
type Wanted struct {
	ID        string
	Nodes     []WantedNode // sorted
	Firewalls []Firewall
	// KeepsRules leaves the firewall rules as they are, whatever Firewalls has.
	KeepsRules bool
}

// WantedNode is the desired state of one node.
type WantedNode struct {
	Name     string
	Known    bool // it was created before, even if no resources remain
	Client   bool // it has only a boot disk
	Instance Instance
	Disks    []Disk
	Group    Group // zero if it is not in an instance group
	// ChoosesKeys is set if the configuration specifies whether project-wide SSH keys are blocked.
	ChoosesKeys bool
}

// GiB is the number of bytes in Google's GB.
const GiB = 1 << 30

// gigabytes converts bytes to Google's GB, which are GiB, rounding up.
func gigabytes(bytes int64) int64 { return (bytes + GiB - 1) / GiB }

// Want returns the desired state of a cluster. network is the path of the machines' network.
func (c Config) Want(p platform.Cluster, network string) Wanted {
	w := Wanted{ID: p.ID, Firewalls: c.managed(c.FirewallRules(p.ID, p.Ports, network)), KeepsRules: p.Pool != ""}
	for _, n := range p.Nodes {
		node := c.node(p, n.Name, network)
		node.Instance.Metadata = With(node.Instance.Metadata, MetaRebooted, platform.Rebooted(n.Reboot).String())
		node.Known, node.Client = n.Known, n.Client
		if !n.Client {
			node.Group = c.GroupsByZone()[node.Instance.Zone]
		}
		w.Nodes = append(w.Nodes, node)
	}
	slices.SortFunc(w.Nodes, func(a, b WantedNode) int { return cmp.Compare(a.Name, b.Name) })
	return w
}

// IsClient reports whether the named node is a client, which has no data or side disks.
func IsClient(p platform.Cluster, name string) bool {
	return slices.ContainsFunc(p.Nodes, func(n platform.Node) bool { return n.Name == name && n.Client })
}

func (c Config) node(p platform.Cluster, name, network string) WantedNode {
	n := c.Nodes[name]
	client := IsClient(p, name)
	if client {
		p.Stores = nil
	}
	labels := With(declareLabels(c.Labels), LabelCluster, p.ID, LabelName, c.Cluster, LabelNode, name, LabelStores, fmt.Sprint(len(p.Stores)), LabelFirewall, c.FirewallLabel())
	labels = With(labels, LabelPool, p.Pool)
	out := WantedNode{Name: name, ChoosesKeys: c.BlockProjectKeys != nil}
	from := Origin{ID: p.ID, Cluster: c.Cluster, Node: name, Zone: n.Zone, BlocksKeys: true}
	add := func(role string, configured machines.Disk, size int64) {
		kind, from := fitted(configured, n.MachineType), from
		from.FollowsSeries = followsSeries[configured.Type]
		out.Disks = append(out.Disks, Disk{Name: DiskName(c.Cluster, name, role), Zone: n.Zone, Origin: from, Kind: kind, Key: c.DiskKey(), SizeGB: gigabytes(size), Labels: With(labels, LabelDisk, role, LabelOwnership, OwnershipLabel(p.Ownership))})
	}
	ask := 0
	if n.Local() {
		labels[LabelData] = machines.LocalSSD
		ask, _ = hardware.SSDsToRequest(n.MachineType, len(p.Stores)) // validate has rejected types without local SSDs
	} else {
		for i, s := range p.Stores {
			add(DataRole(i), c.configuredStore(i), s.SizeBytes)
		}
	}
	if !client {
		add(SideRole, c.SideDisk, p.SideDisk.SizeBytes)
	}
	i := Instance{
		Origin: from, Network: network, Name: InstanceName(c.Cluster, name), Zone: n.Zone, MachineType: n.MachineType, Image: n.Image, Account: c.ServiceAccount, Labels: labels,
		Tags: slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(c.Tags), NetworkTag(c.Cluster))))), Protected: c.DeletionProtection,
		Metadata: map[string]string{MetaAttributes: "TRUE", MetaOSLogin: MetadataFlag(c.OSLogin), MetaBlockKeys: MetadataFlag(c.BlockProjectKeys == nil || *c.BlockProjectKeys), MetaImage: n.Image},
		Address:  n.Address, Subnetwork: c.SubnetworkPath(n), Public: c.External, SSDs: ask, BootGB: c.BootSizeGB, BootKey: c.DiskKey(),
		ResourceTags: c.ResourceTags, Recreated: platform.TriggerOf(n.RecreateTrigger), RetiredLabels: p.RetiredLabels,
	}
	if c.BootDisk != "" {
		i.BootType = c.BootDiskType(n.MachineType)
	}
	i.Metadata = With(i.Metadata, MetaVia, string(c.SSHVia))
	maps.Copy(i.Metadata, declareMetadata(c.Metadata))
	if i.Account != "" {
		i.Scopes = slices.Compact(slices.Sorted(slices.Values(c.Scopes)))
	}
	switch {
	case c.PublicKey != "":
		i.Metadata[MetaKeys] = keys(c.User, c.PublicKey)
	case c.OSLogin: // OS Login holds the keys; this entry only records the user
		i.Metadata[MetaKeys] = keys(c.User, osLoginKey)
	}
	for _, d := range out.Disks {
		i.Disks = append(i.Disks, Attachment{Device: d.Role(), Disk: d.Name})
	}
	out.Instance = i
	return out
}

// SubnetworkPath returns the API path of a node's subnetwork. The empty string selects the network's automatic subnetwork
// in the region.
func (c Config) SubnetworkPath(n machines.Node) string {
	switch {
	case n.Subnetwork == "":
		return c.Subnetworks[RegionOf(n.Zone)]
	case strings.Contains(n.Subnetwork, "/"):
		return PathOf(n.Subnetwork, c.Project)
	}
	return fmt.Sprintf("projects/%s/regions/%s/subnetworks/%s", c.NetworkProject(), RegionOf(n.Zone), n.Subnetwork)
}

// NetworkPath returns the API path of the network, or the empty string if only subnetworks are configured.
func (c Config) NetworkPath() string {
	switch {
	case c.Network == "":
		return ""
	case strings.Contains(c.Network, "/"):
		return PathOf(c.Network, c.Project)
	}
	return fmt.Sprintf("projects/%s/global/networks/%s", c.Project, c.Network)
}

// PathOf normalizes a link to the form projects/P/…, using project if the link names none.
func PathOf(link, project string) string { return machines.Path(link, project) }
