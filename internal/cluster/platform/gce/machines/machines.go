// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package machines says of which machines and disks a cluster on Compute Engine is made. It is
// apart from package gce so that whoever reads a cluster's spec links none of Google's libraries.
package machines

// Cluster says what a cluster is made of. Sizes of disks are in platform.Cluster.
type Cluster struct {
	Nodes map[string]Node
	// Zones are where nodes go that name no zone: spread, voters first. One that is there stays where it is.
	Zones []string

	// Network is a name, or a path as "global/networks/n". It may be left out where every
	// node has a subnetwork.
	Network string
	// MachineType, Image and BootDisk hold for nodes that have none of their own. Image is a
	// path: "projects/debian-cloud/global/images/family/debian-12".
	MachineType string
	Image       string
	BootDisk    string // type; pd-balanced up to the third generation of machines, then hyperdisk-balanced
	BootSizeGB  int64  // 0: the image's

	// Stores are the kinds of the data disks, in the order of Cluster.Stores; the last one holds
	// for those that follow. SideDisk is that of the side.
	Stores   []Disk
	SideDisk Disk

	// ServiceAccount is the machines' identity; empty: they have none. Scopes are
	// what its tokens may do: cloud-platform, which leaves that to IAM.
	ServiceAccount string
	Scopes         []string
	Labels         map[string]string // of instances and disks, beside the cluster's own
	Tags           []string          // of instances, beside the cluster's own
	// External gives every machine an external address, by which it is then reached.
	External bool
	// DeletionProtection keeps the instances from being deleted, and Destroy from beginning.
	DeletionProtection bool

	// SSHRanges may reach port 22 of the machines; none: no rule is made for it.
	SSHRanges []string
	// Clients and Datacenters may reach the HTTPS port, and DNS may reach DNSPort.
	Clients, DNS, Datacenters Sources
	// DNSPort and HealthPort are 0 if the nodes have no such listener. Clients and Google's health checks may reach HealthPort.
	DNSPort, HealthPort int
	// InstanceGroups are the links or paths of unmanaged instance groups. Each server is kept in the one of its zone.
	InstanceGroups []string
	// ByServiceAccount has the rules name the machines by their service account instead
	// of by a network tag. Whoever may use the account is then one of the nodes.
	ByServiceAccount bool
	// UnmanagedFirewall leaves all firewall rules to a network administrator.
	UnmanagedFirewall bool

	// User is put into the metadata with PublicKey, a line of authorized_keys, for logging in. Without a
	// key it is the public half of the key that machines are reached with.
	User      string
	PublicKey string
	// OSLogin has machines log people in by their accounts at Google. User is then a name of OS Login's, and the metadata
	// says no more than that.
	OSLogin bool
	// NoOSLogin is set if OS Login is disabled explicitly, which allows overriding a project that enables it.
	NoOSLogin bool
	// BlockProjectKeys makes the machines ignore the SSH keys in the project's metadata. If it is nil, they are blocked unless
	// the cluster is older than that default.
	BlockProjectKeys *bool
}

// Sources are the IPv4 ranges and network tags that a firewall rule admits.
type Sources struct{ Ranges, Tags []string }

// Empty reports whether they admit nobody.
func (s Sources) Empty() bool { return len(s.Ranges)+len(s.Tags) == 0 }

// Node is one node's machine. What is left out is the cluster's.
type Node struct {
	Zone string // "": one of Cluster.Zones
	// Subnetwork is a path, "regions/r/subnetworks/s", or a name in the zone's region.
	Subnetwork  string
	MachineType string
	Image       string
	// DataDisk is LocalSSD for a node whose stores are on local SSDs; empty: they are as Cluster.Stores says.
	DataDisk string
	// Address is the internal address. Empty: the one that the node's disks remember, or any.
	Address string
}

// LocalSSD is the type of a disk that is a part of its machine: blank after a stop, and gone with it. Each has LocalSSDGB.
const (
	LocalSSD   = "local-ssd"
	LocalSSDGB = 375
)

// Local tells whether the stores of the node are on local SSDs.
func (n Node) Local() bool { return n.DataDisk == LocalSSD }

// Disk is a kind of disk. IOPS and throughput are provisioned ones, 0 is what the
// type gives unasked.
type Disk struct {
	Type           string
	IOPS           int64
	ThroughputMiBs int64
}
