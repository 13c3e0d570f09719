// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package platform defines the interface between cluster management and the providers of machines and disks. A Platform
// creates machines and disks, and a Communicator connects to the agent and the engine's API on one machine.
//
// A platform makes no decisions about raft, specs or engines. It supplies machines with mounted directories and a
// running agent.
package platform

import (
	"context"
	"maps"
	"net"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Cluster describes the machines and disks that a platform should provide.
type Cluster struct {
	Name string
	ID   string
	// Nodes are sorted by name.
	Nodes    []Node
	Ports    agentapi.Ports
	Stores   []Disk
	SideDisk Disk
	// Binary is the path of the holdfast binary that the machines shall run.
	Binary string
	// Ownership, if not nil, is recorded with the first resource that is created. An existing record is kept.
	Ownership *Ownership
	// RetiredLabels are the label keys that only the previous configuration has. They matter for the resources of releases
	// up to 0.3, which do not record which of their labels were configured.
	RetiredLabels []string
	// Pool names the pool of client nodes, if they are one. What the whole cluster shares, such as its firewall rules and the
	// layout of its disks, then stays as it is.
	Pool string
	// ConsulAgent keeps some of the Ports on each machine of a pool. Other machines still connect to those.
	ConsulAgent options.ConsulAgent
}

// Node is a machine that the platform creates or connects to.
type Node struct {
	Name string
	// Client marks a client node, which gets no disks.
	Client bool
	// Voter marks a voting server. A platform that places nodes spreads the voters across zones.
	Voter bool
	// Stores, in the order of Cluster.Stores, and SideDisk select the machine's devices on platforms that use existing
	// disks. An omitted selection matches a blank device.
	Stores   []Device
	SideDisk Device
	// Known is set if the node was created earlier and holds data. An existing machine without a record of the node is then
	// refused instead of claimed; a single inspection of the machine decides between the two. A platform that creates its
	// machines tracks this itself.
	Known bool
	// ReplacesStore is set if the operator has declared the node's store lost. See MayBeBlank.
	ReplacesStore bool
	// Skip is set for a member whose machine is unavailable. The platform does not wait for, change or return that machine.
	// The node still counts for majorities and for placement.
	Skip bool
	// Reboot requests a reboot of an existing machine. A new machine records it as served.
	Reboot Triggers
}

// MayBeBlank reports whether the operator accepts that a known node rejoins without its data.
func (n Node) MayBeBlank() bool {
	return n.ReplacesStore || len(n.Stores) > 0 && !slices.ContainsFunc(n.Stores, func(d Device) bool { return !d.AllowEphemeral })
}

// Device selects a block device of a machine.
type Device struct {
	Match agentapi.DiskMatch
	// Wipe identifies existing content that may be destroyed. If it is nil, no content may be destroyed.
	Wipe *agentapi.DiskContent
	// LocalSSD marks a local SSD. It is blank after its machine was stopped, and its store is then recreated.
	LocalSSD bool
	// AllowEphemeral allows a device to be formatted although the cloud erases it when the machine stops.
	AllowEphemeral bool
}

// Disk is a disk that every node gets.
type Disk struct {
	// SizeBytes is the size of a created disk, or the minimum size of an existing one.
	SizeBytes  int64
	FileSystem string // ext4 | xfs
}

// Machine is a node as the platform provides it.
type Machine struct {
	Name string
	// Zone is set by Observe on a platform that has zones.
	Zone string
	// Address is what the node's listeners bind and its peers dial, without a port.
	Address  string
	Stores   []Directory
	SideDisk Directory
	// Pool is the pool that the machine's record or stored spec names. Observe sets it, even if the agent does not respond.
	Pool string `json:"-"`
	// Rebooted holds the reboot triggers that an existing machine has served. Observe sets it on a platform that is not a
	// Planner, or sets RebootedUnknown if the credentials cannot read it.
	Rebooted        Triggers `json:",omitzero"`
	RebootedUnknown bool     `json:",omitzero"`
}

// Directory is the location of a store or of the side disk on a machine.
type Directory struct {
	// Path never changes. It may not exist before the first write.
	Path string
	// Device is the current name of the mounted block device, which may change at a reboot. It is empty for a plain
	// directory (the local platform without root), and in the result of Observe if nothing is mounted.
	Device string
	// SizeBytes and FileSystem (ext4 | xfs) are the requested values, even for a plain directory.
	SizeBytes  int64
	FileSystem string
	// Disk describes the device that the node's agent must find, format and mount. It is nil if the platform has done
	// so.
	Disk *agentapi.Disk
}

// Platform manages the machines and disks of one cluster. Every method is idempotent: after an interruption at any
// point, calling it again resumes the work. Errors that an operator must fix describe the next step (see package
// problem).
type Platform interface {
	// Preflight reports conditions that would make Ensure fail, such as another cluster's directory, a port in use or a
	// missing tool. It changes nothing.
	Preflight(ctx context.Context, c Cluster) error
	// Ensure creates or repairs machines, disks, mounts and agents, and returns the machines of c's nodes by name. It
	// keeps existing data, and does not touch engines or nodes that c does not list. progress, which may be nil, is
	// called with one line per step and never concurrently.
	//
	// If a cluster already exists, it must have c's name and ID. A creation therefore calls Adopt first and continues
	// with the returned ID.
	Ensure(ctx context.Context, c Cluster, progress func(string)) (map[string]Machine, error)
	// Adopt returns the name and ID of the cluster that exists at the platform's location. ok is false if no cluster
	// exists. For a partially destroyed cluster, ok is false but the name and ID are returned; Ensure finishes that
	// destruction first.
	Adopt(ctx context.Context) (name, id string, ok bool, err error)
	// Ownership returns the ownership record of the cluster with the given ID. It returns nil if no record exists, or if the
	// cluster is wholly or partially destroyed.
	Ownership(ctx context.Context, id string) (*Ownership, error)
	// SetOwnership stores h as the ownership record of the cluster with the given ID. It returns an error unless every copy
	// is written. After a partial write, h is still in effect if it has the highest revision.
	SetOwnership(ctx context.Context, id string, h Ownership) error
	// Observe returns the existing machines without repairing anything. It returns no machines if the cluster does not
	// exist or is partially destroyed.
	Observe(ctx context.Context) (map[string]Machine, error)
	// Node returns the communicator of a node. It connects lazily and never fails.
	Node(name string) Communicator
	// Remove removes a node's processes, its disks with all their data, and its record from the cluster with the given
	// ID. Its server must already have left the cluster. Removing a missing node succeeds. progress is used as in
	// Ensure. If the node keeps its data, the error matches problem.ErrNoAnswer, ErrReinstalled or ErrNotErased.
	//
	// pool is the caller's, as in Cluster. The inspection that precedes the removal applies CheckPool, because the machine
	// may have booted, or been created, since the caller observed it.
	Remove(ctx context.Context, id, pool, node string, progress func(string)) error
	// Destroy stops engines and agents, and removes the machines, disks and files of the cluster with the given ID and
	// nothing else. Destroying a missing cluster succeeds. progress is used as in Ensure. An error that matches ErrNotErased
	// is a *problem.Error, and means that the cluster is destroyed.
	Destroy(ctx context.Context, id string, progress func(string)) error
}

// Expecter is a Platform whose machines may be reinstalled while keeping their disks. A caller that knows the cluster's
// ID passes it to Expect. A machine that has no record, but has the node's store of that cluster, is then recognized as
// the node.
type Expecter interface {
	Expect(id string)
}

// Planner is a Platform that creates its machines and can preview the changes of Ensure.
type Planner interface {
	Platform
	// Pending returns what Ensure would do to the machines, disks and network of c, and changes nothing. An impossible
	// change is an error. Changes inside existing machines are reported by their agents instead.
	Pending(ctx context.Context, c Cluster) (Pending, error)
}

// PendingOf returns the pending changes of p if it is a Planner, and nil otherwise.
func PendingOf(ctx context.Context, p Platform, c Cluster) (Pending, error) {
	planner, ok := p.(Planner)
	if !ok {
		return nil, nil
	}
	return planner.Pending(ctx, c)
}

// Placer is a Platform that chooses a zone for nodes that do not specify one.
type Placer interface {
	Platform
	// Places returns the zone of each node of c by name: its current zone, or the one in which Ensure would create it
	// now. A node that may be in an unresponsive zone is omitted.
	Places(ctx context.Context, c Cluster) (map[string]string, error)
}

// PlacesOf returns the zones of c's nodes if p is a Placer, and nil otherwise.
func PlacesOf(ctx context.Context, p Platform, c Cluster) (map[string]string, error) {
	placer, ok := p.(Placer)
	if !ok {
		return nil, nil
	}
	return placer.Places(ctx, c)
}

// Stopper is a Platform on which some changes stop or replace a machine. Ensure skips those changes. The caller applies
// them one node at a time, when the cluster can tolerate the loss of that node.
type Stopper interface {
	Platform
	// Stops applies the changes to c's machines and disks that stop no running machine, and returns the remaining ones.
	Stops(ctx context.Context, c Cluster, progress func(string)) ([]Stop, error)
	// Stop applies the first remaining Stop of one node. A replaced machine still needs Ensure to install its software.
	Stop(ctx context.Context, c Cluster, node string, progress func(string)) error
}

// Cleaner is a Platform that keeps a node's obsolete disks until the node is healthy without them.
type Cleaner interface {
	Platform
	// Clean deletes the obsolete disks. All nodes of c must be full members of the cluster.
	Clean(ctx context.Context, c Cluster, progress func(string)) error
}

// Narrower is a Platform with resources that all machines share, such as firewall rules. Its other methods only widen
// them, so that they serve both the old and the new configuration.
type Narrower interface {
	Platform
	// Narrow removes what c does not need, except what a machine that is still unchanged needs to stay connected.
	// Ensure or Stops must have been called before.
	Narrow(ctx context.Context, c Cluster, progress func(string)) error
	// NarrowAfterPool removes what Narrow has kept for the machines of pools, if none of them still needs it.
	NarrowAfterPool(ctx context.Context, id string, progress func(string)) error
	// NeedsAccount reports whether the shared resources now serve only machines that have a service account.
	NeedsAccount(ctx context.Context, id string) (bool, error)
}

// Labeler is a Platform that records on a node's resources what manages them, which is thus known while its machine is down.
type Labeler interface {
	Platform
	// Owners returns the owner of each node that has a machine or a disk in the cluster with the given ID.
	Owners(ctx context.Context, id string) (map[string]Owner, error)
}

// Owner describes what manages a node. It is zero for a client node that no pool is known to manage.
type Owner struct {
	Pool string
	// HasStores is set for a server, which only the cluster manages.
	HasStores bool
}

// Resumer is a Platform that can keep the machines of a failed creation.
type Resumer interface {
	Platform
	// Resumes reports whether machines of c exist that were never set up, and Ensure can turn them into those of c without
	// stopping or deleting one. It returns false if that cannot be determined.
	Resumes(ctx context.Context, c Cluster) bool
}

// Stop describes the changes that require stopping one node's machine.
type Stop struct {
	Node string
	// Address is the machine's current address. Changes has one line per change.
	Address string
	Changes []string
	// Replaces is set if the machine is deleted and created again.
	Replaces bool
	// Reboots is set if the only reason is a reboot trigger.
	Reboots bool
	// MayRevive is set if the stop also works on a hung machine, and the platform has not just started the machine.
	MayRevive bool
}

// Pending lists the steps that Ensure would take, by node and in order. Cluster-wide steps are under the key "". It is
// empty if nothing would change.
type Pending map[string][]Step

// Lines returns one line per step, prefixed with the node's name.
func (p Pending) Lines() []string {
	var out []string
	for _, node := range slices.Sorted(maps.Keys(p)) {
		for _, step := range p[node] {
			line := step.Text
			if node != "" {
				line = "node " + node + ": " + line
			}
			out = append(out, line)
		}
	}
	return out
}

// Communicator connects to one node. It is safe for concurrent use.
type Communicator interface {
	// Agent returns a client for the node's agent. Its calls return a wrapped problem.ErrAgentUnreachable if the agent does
	// not respond.
	Agent() *agentapi.Client
	// DialContext connects to an address as seen from the node (its API may
	// listen on loopback only). It fits http.Transport.DialContext.
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// BinaryKeeper is a Platform that knows which binary its nodes have, even while their agents are not running.
type BinaryKeeper interface {
	// HasBinary reports whether the binary with this SHA-256 sum is known to be the one that was installed last.
	HasBinary(ctx context.Context, sum string) bool
}

// BinaryReader is a Communicator that can read the node's installed binary, even while its agent is not running.
type BinaryReader interface {
	// ReadBinary returns the content of the file, which the caller must verify.
	ReadBinary(ctx context.Context) ([]byte, error)
}

// Step is one change that a platform would make.
type Step struct {
	Text   string `json:"text"`
	Impact Impact `json:"impact,omitempty"`
	// Conditional is set if the apply finds out whether the step is necessary.
	Conditional bool `json:"conditional,omitempty"`
	// Irreversible is set if no later apply can undo the step.
	Irreversible bool `json:"irreversible,omitempty"`
	// Machine is the name of the node's machine, if the platform names it. The names of its disks start with it.
	Machine string `json:"machine,omitempty"`
}

// Impact is what a step means for the node's machine. It is empty if the machine keeps running.
type Impact string

// The impacts of steps. All steps of one Stop have the same impact: Stops, Replaces or Reboots.
const (
	Waits    Impact = "waits" // a resource is in transition, so the steps that follow are not known yet
	Starts   Impact = "starts"
	Creates  Impact = "creates"
	Stops    Impact = "stops"
	Replaces Impact = "replaces"
	Reboots  Impact = "reboots"
	Narrows  Impact = "narrows" // the machine keeps running, and the step is left to Narrower.Narrow
)
