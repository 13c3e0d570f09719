// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package machines describes the machines and disks of a cluster on Compute Engine. It is separate from package gce so
// that code that reads a cluster's spec does not link Google's libraries.
package machines

// Cluster is the machine configuration of a cluster. Disk sizes are in platform.Cluster.
type Cluster struct {
	Nodes map[string]Node
	// Zones are the zones over which nodes without a configured zone are spread, voters first. Existing nodes are never
	// moved.
	Zones []string

	// Network is a name or a path such as "global/networks/n". It may be omitted if every node has a subnetwork.
	Network string
	// Subnetworks has, by region, the path of the subnetwork for nodes that specify none.
	Subnetworks map[string]string
	// MachineType and Image are the defaults for nodes that specify none. Image is a path such as
	// "projects/debian-cloud/global/images/family/debian-12".
	MachineType string
	Image       string
	BootDisk    string // type, as in Disk
	BootSizeGB  int64  // 0 means the size of the image

	// Stores are the kinds of the data disks, in the order of platform.Cluster.Stores. The last entry also applies to
	// any further stores. SideDisk is the kind of the side disk.
	Stores   []Disk
	SideDisk Disk

	// KMSKey is the Cloud KMS key that encrypts new boot, data and side disks. Existing disks keep their keys.
	KMSKey string

	// ServiceAccount is the machines' identity, if any. Scopes limit its access tokens. The default scope,
	// cloud-platform, leaves access control to IAM.
	ServiceAccount string
	Scopes         []string
	Labels         map[string]string // additional labels for instances and disks
	Tags           []string          // additional network tags for instances
	Metadata       map[string]string // additional metadata for instances
	// ResourceTags are the resource manager tags that instances are created with.
	ResourceTags map[string]string
	// External gives every machine an external address. ViaExternal implies it.
	External bool
	// DeletionProtection protects the instances from deletion, and makes Destroy fail.
	DeletionProtection bool

	// SSHVia is the way into the machines.
	SSHVia Via
	// SSHRanges may reach port 22 of the machines, and so may IAPRange with ViaIAP. Without any range, no SSH rule is created.
	SSHRanges []string
	// Clients and Datacenters may reach the HTTPS port, and DNS may reach DNSPort.
	Clients, DNS, Datacenters Sources
	// DNSPort and HealthPort are 0 if the nodes have no such listener. Clients and Google's health checks may reach HealthPort.
	DNSPort, HealthPort int
	// InstanceGroups are the links or paths of unmanaged instance groups. Each server is kept in the group for its
	// zone.
	InstanceGroups []string
	// ByServiceAccount makes the firewall rules identify the machines by service account instead of by network tag. Any
	// instance with that account then counts as a node.
	ByServiceAccount bool
	// UnmanagedFirewall leaves all firewall rules to a network administrator.
	UnmanagedFirewall bool

	// User and PublicKey, a line of authorized_keys, are added to the metadata for SSH logins. PublicKey defaults to
	// the public half of the key that is used to connect.
	User      string
	PublicKey string
	// OSLogin makes the machines authenticate users by their Google accounts. User is then an OS Login user name, and
	// the metadata records only that name.
	OSLogin bool
	// NoOSLogin is set if OS Login is disabled explicitly, which allows overriding a project that enables it.
	NoOSLogin bool
	// BlockProjectKeys makes the machines ignore the SSH keys in the project's metadata. If it is nil, they are blocked unless
	// the cluster is older than that default.
	BlockProjectKeys *bool
}

// Sources are the IPv4 ranges and network tags that a firewall rule admits.
type Sources struct{ Ranges, Tags []string }

// Empty reports whether s has no ranges and no tags.
func (s Sources) Empty() bool { return len(s.Ranges)+len(s.Tags) == 0 }

// Node configures one node's machine. Empty fields default to the cluster's settings.
type Node struct {
	Zone string // "" selects one of Cluster.Zones
	// Subnetwork is a path, "regions/r/subnetworks/s", or a name in the zone's region.
	Subnetwork  string
	MachineType string
	Image       string
	// DataDisk is LocalSSD if the node's stores are on local SSDs. If it is empty, Cluster.Stores applies.
	DataDisk string
	// Address is the internal address. If it is empty, the node keeps its previous address or gets any free one.
	Address string
	// HostKeys, if set, replace the host keys that are pinned to the node's existing machine.
	HostKeys []string
	// RecreateTrigger, if not empty, replaces a machine that was not created with this value.
	RecreateTrigger string
}

// LocalSSD is the type of a disk that is part of its machine: it is blank after a stop, and deleted with the machine.
// LocalSSDGB is the size of each.
const (
	LocalSSD   = "local-ssd"
	LocalSSDGB = 375
)

// Local reports whether the node's stores are on local SSDs.
func (n Node) Local() bool { return n.DataDisk == LocalSSD }

// AnySSD stands for the disk type pd-ssd, or for hyperdisk-balanced on a machine that takes only Hyperdisks.
const AnySSD = "ssd"

// Disk is a disk type with its provisioned IOPS and throughput. Zero selects the type's default.
type Disk struct {
	// Type follows each node's machine type if it is empty or AnySSD; see hardware.DiskType.
	Type           string
	IOPS           int64
	ThroughputMiBs int64
}
