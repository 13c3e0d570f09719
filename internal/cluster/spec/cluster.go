// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package spec defines the desired state of a cluster: its location, nodes, disks, ports and settings, with all
// defaults applied. It validates that state and derives each node's agent spec from it.
package spec

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// File systems of stores.
const (
	Ext4 = "ext4"
	XFS  = "xfs"
)

// GiB is the unit of the configuration's sizes.
const GiB = 1 << 30

// MinSideDiskGB is the smallest side disk, in GiB.
const MinSideDiskGB = 25

// Cluster is the desired state of a cluster, with defaults applied and overrides resolved for each node.
type Cluster struct {
	Name         string
	Location     Location
	Binary       string
	Ports        agentapi.Ports
	HTTPHosts    []string // host names of the plaintext HTTP API
	Options      options.Options
	Nodes        map[string]Node
	Stores       []Store
	SideDiskGB   int64
	FailoverMode string
	Backup       *options.Backup // nil for none
	Log          agentapi.Log
	ServerRules  agentapi.ServerRules
	Settings     map[string]string
	// TLS, if set, gives every node certificates. CARotation is the trigger value of the newest CA; changing it rotates
	// the CA.
	TLS        *agentapi.TLS
	CARotation string
	// ExternalCAs are the external CAs that TLS.ExternalCA identifies, in PEM. The field is set only in a Cluster that was
	// built from a configuration.
	ExternalCAs string
	Provision   []agentapi.Step
	// Protected is deletion_protection. It is true while that value is unknown.
	Protected bool
	// BinaryVersion, if not empty, is the version that the nodes must run.
	BinaryVersion string
	// KeepLevel prevents writing formats that the previous release cannot read.
	KeepLevel bool
	// ForbidRestarts refuses every step that restarts or stops a server. MinHealthyTime, if not zero, is how long a restarted server
	// must stay healthy before the next step.
	ForbidRestarts bool          `json:",omitempty"`
	MinHealthyTime time.Duration `json:",omitempty"`
	// RestoreFrom, if not empty, is the backup from which a new cluster is restored.
	RestoreFrom string
	// RestoreIdentity decrypts RestoreFrom. It is a secret, and is sent to no node.
	RestoreIdentity backupcrypt.Identity `json:"-"`
	// RestoreKeepACLs ignores the tokens, policies and roles in RestoreFrom.
	RestoreKeepACLs bool
	// Cloud, if set, describes the machines on Compute Engine.
	Cloud *machines.Cluster
	// RetiredLabels is set by After. See platform.Cluster.
	RetiredLabels []string `json:"-"`
	// Pool is set if the nodes are a pool of client nodes, whose servers are managed separately.
	Pool *Pool `json:",omitempty"`
	// MovedToPool names former client nodes that keep running, although Nodes lacks them.
	MovedToPool []string `json:",omitempty"`
}

// After returns d as the successor of the configuration old.
func (d Cluster) After(old Cluster) Cluster {
	if d.Cloud == nil || old.Cloud == nil {
		return d
	}
	d.RetiredLabels = nil
	for _, key := range slices.Sorted(maps.Keys(old.Cloud.Labels)) {
		if _, kept := d.Cloud.Labels[key]; !kept {
			d.RetiredLabels = append(d.RetiredLabels, key)
		}
	}
	return d
}

// Node is the desired state of one node.
type Node struct {
	// Client marks a client node, which has no data and no vote. Its other fields are empty, except for Reboot.
	Client   bool
	Voter    bool
	LogStore options.RaftLogStore
	// Stores, in the order of the cluster's stores, and SideDisk select the devices of an SSH machine.
	Stores   []platform.Device
	SideDisk platform.Device
	// ReplaceStore is the ID of a damaged store that may be replaced by a blank one.
	ReplaceStore string
	// Locality is the declared location of a server.
	Locality string
	// Reboot holds the triggers whose change reboots the machine.
	Reboot platform.Triggers
}

// Store is a data disk that every node has.
type Store struct {
	SizeGB     int64
	FileSystem string
	Attrs      []string
}

// updateDisk returns the last requested disk, updated to the current configuration. It returns nil if last is nil, because the
// agent then manages no disk. device is the configured selection, or nil if the platform attaches and names the disk.
func (s Store) updateDisk(last *agentapi.Disk, device *platform.Device) *agentapi.Disk {
	if last == nil {
		return nil
	}
	next := *last
	next.FileSystem, next.MinSizeBytes = s.FileSystem, s.SizeGB*GiB
	if device != nil {
		next.Match, next.Wipe, next.AllowEphemeral = device.Match, device.Wipe, device.AllowEphemeral
	}
	return &next
}

// configuredDevice returns the configured device, or nil on Compute Engine, where the platform selects it.
func (d Cluster) configuredDevice(device platform.Device) *platform.Device {
	if d.Cloud != nil {
		return nil
	}
	return &device
}

// sideStore describes the side disk as a Store.
func (d Cluster) sideStore() Store {
	return Store{SizeGB: d.SideDiskGB, FileSystem: Ext4}
}

// device returns the device of store i.
func (n Node) device(i int) platform.Device {
	if i < len(n.Stores) {
		return n.Stores[i]
	}
	return platform.Device{}
}

// Names returns the node names, sorted.
func (d Cluster) Names() []string { return slices.Sorted(maps.Keys(d.Nodes)) }

// Servers returns the names of the servers, sorted.
func (d Cluster) Servers() []string {
	return slices.DeleteFunc(d.Names(), func(name string) bool { return d.Nodes[name].Client })
}

// Voters returns the number of voters.
func (d Cluster) Voters() int {
	n := 0
	for _, node := range d.Nodes {
		if node.Voter {
			n++
		}
	}
	return n
}

// Local returns the sorted names of the nodes whose data is on local SSDs, which are blank after the machine was
// stopped.
func (d Cluster) Local() []string {
	if d.Cloud == nil {
		return nil
	}
	return slices.DeleteFunc(d.Names(), func(name string) bool { return !d.Cloud.Nodes[name].Local() })
}

// Unplaced returns the sorted names of the Compute Engine nodes without a zone, for which the platform chooses one.
func (d Cluster) Unplaced() []string {
	if d.Cloud == nil {
		return nil
	}
	return slices.DeleteFunc(d.Names(), func(name string) bool { return d.Cloud.Nodes[name].Zone != "" })
}

// WithZones returns a copy of d in which nodes without a zone get the one from zones.
func (d Cluster) WithZones(zones map[string]string) Cluster {
	if len(d.Unplaced()) == 0 {
		return d
	}
	cloud := *d.Cloud
	cloud.Nodes = maps.Clone(cloud.Nodes)
	for _, name := range d.Unplaced() {
		n := cloud.Nodes[name]
		n.Zone = zones[name]
		cloud.Nodes[name] = n
	}
	d.Cloud = &cloud
	return d
}

// Platform returns the request to the platform for d. known is the set of nodes that were created earlier and hold
// data.
func (d Cluster) Platform(id, binary string, known map[string]bool) platform.Cluster {
	c := platform.Cluster{
		Name: d.Name, ID: id, Ports: d.Ports, Binary: binary, RetiredLabels: d.RetiredLabels,
		SideDisk: platform.Disk{SizeBytes: d.SideDiskGB * GiB, FileSystem: Ext4},
	}
	if d.Pool != nil {
		c.Pool = d.Pool.Name
		c.ConsulAgent = d.Options.ConsulAgent
	}
	c.Ports.DNS = 0 // DNS listens on loopback, and its port may change
	for _, name := range d.Names() {
		n := d.Nodes[name]
		c.Nodes = append(c.Nodes, platform.Node{Name: name, Client: n.Client, Voter: n.Voter, Stores: n.Stores, SideDisk: n.SideDisk,
			Known: known[name] && !n.Client, Reboot: n.Reboot})
	}
	for _, s := range d.Stores {
		c.Stores = append(c.Stores, platform.Disk{SizeBytes: s.SizeGB * GiB, FileSystem: s.FileSystem})
	}
	return c
}

// NodeSpec returns the agent spec of the named node on the given machines, which may have been created for an earlier
// configuration. ok is false if a machine or a store is missing.
func (d Cluster) NodeSpec(id, name string, machines map[string]platform.Machine) (s *agentapi.Spec, ok bool) {
	node, ok := d.Nodes[name]
	m, made := machines[name]
	if !ok || !made || len(m.Stores) < len(d.Stores) && !node.Client {
		return nil, false
	}
	s = &agentapi.Spec{
		Cluster:      agentapi.Cluster{Name: d.Name, ID: id},
		Node:         name,
		BindAddress:  m.Address,
		Ports:        d.Ports.Beside(d.Options.ConsulAgent),
		HTTPHosts:    d.HTTPHosts,
		RaftLogStore: node.LogStore,
		WALFailover:  agentapi.WALFailover{Mode: d.FailoverMode},
		Backup:       d.Backup,
		Log:          d.Log,
		ServerRules:  d.ServerRules,
		TLS:          d.TLS,
		Provision:    d.Provision,
		Options:      d.Options,
		Locality:     node.Locality,
	}
	peers := []string{name} // in a pool, so that adding a node changes no other
	if d.Pool == nil {
		peers = d.Names()
	} else {
		s.Servers = slices.Clone(d.Pool.Servers)
		s.NodeMeta = platform.MarkPool(s.NodeMeta, d.Pool.Name, id, d.Pool.Claim)
	}
	for _, peer := range peers {
		pm, made := machines[peer]
		if !made {
			return nil, false
		}
		address := net.JoinHostPort(pm.Address, strconv.Itoa(d.Ports.Server))
		if d.Nodes[peer].Client {
			s.Clients = append(s.Clients, agentapi.ClientNode{Name: peer, Address: address})
			continue
		}
		s.Servers = append(s.Servers, agentapi.Server{Name: peer, Address: address, Voter: d.Nodes[peer].Voter})
	}
	if node.Client {
		s.WALFailover, s.Backup, s.Options = agentapi.WALFailover{}, nil, s.ForClient()
		return s.WithDefaults(), true
	}
	for i, st := range d.Stores {
		s.Stores = append(s.Stores, agentapi.StoreSpec{Path: m.Stores[i].Path, Device: m.Stores[i].Device, Disk: st.updateDisk(m.Stores[i].Disk, d.configuredDevice(node.device(i))), Attrs: st.Attrs})
	}
	if m.SideDisk.Path != "" {
		s.SideDisk = &agentapi.SideDisk{Path: m.SideDisk.Path, Device: m.SideDisk.Device, Disk: d.sideStore().updateDisk(m.SideDisk.Disk, d.configuredDevice(node.SideDisk))}
	}
	return s.WithDefaults(), true
}

// NodeSpecs returns the specs of all nodes for which NodeSpec succeeds.
func (d Cluster) NodeSpecs(id string, machines map[string]platform.Machine) map[string]*agentapi.Spec {
	all := map[string]*agentapi.Spec{}
	for _, name := range d.Names() {
		if s, ok := d.NodeSpec(id, name, machines); ok {
			all[name] = s
		}
	}
	return all
}

// Endpoints returns the URL of each node's HTTP API, using HTTPS if TLS is enabled.
func (d Cluster) Endpoints(machines map[string]platform.Machine) map[string]string {
	all := map[string]string{}
	scheme, port := "http://", d.Ports.HTTP
	if d.TLS != nil {
		scheme, port = "https://", d.Ports.HTTPS
	}
	for _, name := range d.Names() {
		if m, ok := machines[name]; ok {
			all[name] = scheme + net.JoinHostPort(m.Address, strconv.Itoa(port))
		}
	}
	return all
}

// NeedsSetup reports whether a new cluster must refuse clients until it is restored and has its ACL settings.
func (c Cluster) NeedsSetup() bool { return c.RestoreFrom != "" || c.Settings[settings.ACL] == "true" }
