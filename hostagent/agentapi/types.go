// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// Spec is the desired state of a node. It is sent by the provider or written by hand. Unknown fields are rejected.
type Spec struct {
	Version int     `json:"version"` // 1
	Cluster Cluster `json:"cluster"`
	Node    string  `json:"node"`
	// BindAddress is the address that every listener of the node binds, without a port.
	BindAddress string `json:"bind_address"`
	Ports       Ports  `json:"ports"`
	// HTTPHosts lists additional host names that clients may use for the plain HTTP API. IP addresses, localhost and
	// the loopback names in /etc/hosts are always allowed. "*" allows any name.
	HTTPHosts []string `json:"http_hosts,omitempty"`
	// Servers lists all servers of the cluster by name, including this node if it is a server.
	Servers []Server `json:"servers"`
	// Clients lists the cluster's client nodes. If this node is among them, it has no stores and no side disk.
	Clients      []ClientNode         `json:"clients,omitempty"`
	Stores       []StoreSpec          `json:"stores"`
	SideDisk     *SideDisk            `json:"side_disk,omitempty"`
	RaftLogStore options.RaftLogStore `json:"raft_logstore"`
	WALFailover  WALFailover          `json:"wal_failover"`
	Log          Log                  `json:"log"`
	ServerRules  ServerRules          `json:"server"`
	// Backup, if set, enables scheduled backups.
	Backup *options.Backup `json:"backup,omitempty"`
	// TLS, if set, gives the engine certificates from the cluster's CA, which the node must hold (see PKI). It is
	// required for any address other than loopback.
	TLS *TLS `json:"tls,omitempty"`
	// Provision lists steps that run in order, before the disks and the engine are set up.
	Provision []Step `json:"provision,omitempty"`
	// Locality is the server's location, such as region=us-east4,zone=us-east4-a.
	Locality string `json:"locality,omitempty"`
	// DefaultLocality is the location that the platform reports, which applies if Locality is empty. It is not a
	// difference between two specs: a running engine adopts it at its next start. If it is empty, the agent keeps the
	// previous one.
	DefaultLocality string `json:"default_locality,omitempty"`

	options.Options

	// The remaining fields are instructions for a single PUT. They are not part of the node's desired state, and Diff
	// ignores them.

	// New indicates that no server of the cluster has ever run, so a majority may bootstrap it. Otherwise bootstrapping
	// requires all servers.
	New bool `json:"new,omitempty"`
	// AwaitSetup makes a store that is created for this spec refuse clients until the cluster's setup is complete.
	AwaitSetup bool `json:"await_setup,omitempty"`
	// ReplaceLost allows a store whose disk is blank to be recreated. The server then rejoins as a new member. Set it
	// on one node at a time.
	ReplaceLost bool `json:"replace_lost,omitempty"`
	// ReplaceStore is the ID of a corrupt store. Its directory is renamed, and the server rejoins with a blank store.
	// The engine must be stopped. The field is ignored if the node no longer has that store.
	ReplaceStore string `json:"replace_store,omitempty"`
}

// TLS configures the node's certificate.
type TLS struct {
	// Hosts lists names and addresses for the certificate, in addition to the node's name, its bind address and
	// loopback.
	Hosts []string `json:"hosts,omitempty"`
	// Rotation is an arbitrary string. Changing it regenerates the key and certificate.
	Rotation string `json:"rotation,omitempty"`
	// ExternalCA, if set, identifies the external CAs that the node's certificate comes from. The node then issues no
	// certificates: it gets them through Client.SetExternalCertificates.
	ExternalCA string `json:"external_ca,omitempty"`
}

// Cluster identifies a cluster. ID is a UUID that is generated when the cluster is created. A store with another
// cluster ID is never opened.
type Cluster struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

// Ports default to Consul's: 8300, 8500 and 8501. HTTPS is 0 without TLS. With TLS, plain HTTP listens only on
// loopback.
type Ports struct {
	Server int `json:"server"`
	HTTP   int `json:"http"`
	HTTPS  int `json:"https,omitempty"`
	DNS    int `json:"dns,omitempty"` // 0 disables DNS
}

// Server is one server of the cluster. Address is host:port of its server RPC.
type Server struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// ClientNode is a node that is not a server. Address is the host:port at which other nodes reach it.
type ClientNode struct {
	Name    string `json:"name"`
	Address string `json:"address"`
}

// IsClient reports whether the node is a client node. It returns false for a nil spec.
func (s *Spec) IsClient() bool {
	return s != nil && slices.ContainsFunc(s.Clients, func(c ClientNode) bool { return c.Name == s.Node })
}

// StoreSpec is one store: a directory on a data disk.
type StoreSpec struct {
	Path  string   `json:"path"`
	Attrs []string `json:"attrs,omitempty"`
	// Device, when set, is the block device that Path must lie on.
	Device string `json:"device,omitempty"`
	// Disk, when set, is the disk that the agent finds and mounts for it.
	Disk *Disk `json:"disk,omitempty"`
}

// SideDisk is the directory that logs fail over to.
type SideDisk struct {
	Path   string `json:"path"`
	Device string `json:"device,omitempty"`
	Disk   *Disk  `json:"disk,omitempty"`
}

// WALFailover is the failover mode: side-disk | among-stores | disabled.
type WALFailover struct {
	Mode string `json:"mode"`
	// PrevPaths lists side directories of earlier configurations that the node's logs may still be armed on. The engine
	// drains them at startup and then stops using them. The agent tracks them automatically, so the field is needed
	// only if its records are lost. In JSON it is a single path or a list.
	PrevPaths Paths `json:"prev_path,omitempty"`
}

// Paths is a list of paths that may be written as a single one.
type Paths []string

// UnmarshalJSON implements json.Unmarshaler.
func (p *Paths) UnmarshalJSON(b []byte) error {
	var one string
	if json.Unmarshal(b, &one) == nil { // also matches null
		*p = nil
		if one != "" {
			*p = Paths{one}
		}
		return nil
	}
	var list []string
	if err := json.Unmarshal(b, &list); err != nil {
		return fmt.Errorf("%s is neither a path nor a list of paths", b)
	}
	*p = list
	return nil
}

// SideOf returns the directory that the i-th store's log fails over to: the side disk, or the next store, wrapping
// around after the last. It returns "" if the log does not fail over.
func (s *Spec) SideOf(i int) string {
	switch {
	case s.WALFailover.Mode == options.SideDisk && s.SideDisk != nil:
		return s.SideDisk.Path
	case s.WALFailover.Mode == options.AmongStores && len(s.Stores) > 1:
		return s.Stores[(i+1)%len(s.Stores)].Path
	}
	return ""
}

// Sides returns the sorted directories that the node's logs fail over to.
func (s *Spec) Sides() []string {
	dirs := []string{}
	for i := range s.Stores {
		if dir := s.SideOf(i); dir != "" {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// Log is the engine's log: level is trace|debug|info|warn|error.
type Log struct {
	Level string `json:"level"`
	// Buffering, if set, makes the agent write a logs.yaml that configures buffered log files in logs/ of the node
	// directory (/var/log/holdfast in systemd mode). Otherwise the engine logs only to engine.log (the journal in
	// systemd mode).
	Buffering *Buffering `json:"buffering,omitempty"`
}

// Buffering follows CockroachDB's log buffering. It sets how long and how much output is buffered before it is written,
// and how much is retained while the disk hangs. The values are a Go duration and sizes such as 256KiB.
type Buffering struct {
	MaxStaleness     string `json:"max_staleness"`
	FlushTriggerSize string `json:"flush_trigger_size"`
	MaxBufferSize    string `json:"max_buffer_size"`
}

// ServerRules are Consul's rules for leaving.
type ServerRules struct {
	LeaveOnTerminate     bool `json:"leave_on_terminate"`
	SkipLeaveOnInterrupt bool `json:"skip_leave_on_interrupt"`
	RejoinAfterLeave     bool `json:"rejoin_after_leave"`
	// LeaveOnInterrupt represents an explicit SkipLeaveOnInterrupt = false. If both are unset, the server stays in the
	// cluster.
	LeaveOnInterrupt bool `json:"leave_on_interrupt,omitempty"`
}

// Change is one difference between the current spec and another. Attribute is a path in the JSON spec, such as
// "raft_logstore.backend".
type Change struct {
	Attribute string `json:"attribute"`
	From      string `json:"from"`
	To        string `json:"to"`
	Restart   bool   `json:"restart"` // the change requires an engine restart
	// Source is where a running engine got From: a file, its command line or a variable. It is empty between two specs.
	Source string `json:"source,omitempty"`
}

// SpecResult is the response to PUT /v1/spec, including dry runs.
type SpecResult struct {
	DryRun  bool     `json:"dry_run"`
	Changes []Change `json:"changes"`
	// Operations lists, in order, what a dry run would do on the machine, or what a real request did. It is empty while
	// Converging is set.
	Operations []Operation `json:"operations,omitempty"`
	// Converging indicates that the agent is still applying the spec. Poll Status.Converging for completion.
	Converging bool `json:"converging,omitempty"`
	// Problems lists what prevented the agent from applying the spec. The spec is accepted regardless, and the agent
	// keeps retrying.
	Problems []Problem `json:"problems,omitempty"`
}

// Operation describes one action of the agent on its machine, for display.
type Operation struct {
	// Part is the area that it affects: provision | disks | certificates | services | engine.
	Part string `json:"part"`
	// Field is the related attribute of the spec, if any, such as stores.0 or provision.tune.
	Field string `json:"field,omitempty"`
	Text  string `json:"text"`
	// Lost indicates that the operation recreates a lost store, which a PUT does only with Spec.ReplaceLost.
	Lost bool `json:"lost,omitempty"`
	// Restart is set if the running engine needs a restart afterwards, because its unit changes.
	Restart bool `json:"restart,omitempty"`
}

// Values of Operation.Part, in execution order.
const (
	PartProvision    = "provision"
	PartDisks        = "disks"
	PartCertificates = "certificates"
	PartServices     = "services"
	PartEngine       = "engine"
)

// String returns a text such as "disks: grow the ext4 of /dev/nvme0n1 from 10G to 12G". The plan that upgrades an agent of 0.1.0
// still shows its operations. They include the changed values of steps, which may be secret, so String removes them.
func (o Operation) String() string {
	text := o.Text
	if o.Part == PartProvision && strings.Contains(text, "→") {
		const differs = " differs"
		if step, _, ok := strings.Cut(text, differs+": "); ok {
			text = step + differs
		}
		text, _, _ = strings.Cut(text, "; ")
	}
	return o.Part + ": " + text
}

// Pending is the response to GET /v1/pending: what the next PUT of the current spec would do. The request inspects
// disks and files, and blocks on them.
type Pending struct {
	Operations []Operation `json:"operations"`
	// Problems lists what would prevent the operations.
	Problems []Problem `json:"problems,omitempty"`
}

// Status is the response to GET /v1/status: the node's observed state, in the terms of the spec, plus measurements.
type Status struct {
	Node  string `json:"node"`
	Agent Agent  `json:"agent"`
	// Spec is the current spec, or nil if the agent has not received one.
	Spec   *Spec         `json:"spec,omitempty"`
	Engine Engine        `json:"engine"`
	Stores []StoreStatus `json:"stores"`
	Side   *StoreStatus  `json:"side_disk,omitempty"`
	// Converging is the convergence in progress, or nil if the agent is idle.
	Converging *Converging `json:"converging,omitempty"`
	// Rates is the measured disk performance. It is nil before the measurement, or without a side disk.
	Rates *Rates `json:"rates,omitempty"`
	// PKI is the state of the node's certificates, or nil if it has no certificates.
	PKI *PKI `json:"pki,omitempty"`
	// Provision lists the recorded provisioning steps.
	Provision []StepStatus `json:"provision,omitempty"`
	// Soaking is Soak.Pending.
	Soaking bool `json:"soaking,omitempty"`
	// Problems are failures of background work and of the last convergence,
	// newest last. Empty on a healthy node.
	Problems []Problem `json:"problems"`
}

// Converging is the progress of a convergence.
type Converging struct {
	Since time.Time `json:"since"`
	// Doing is the operation in progress, and Done lists the completed ones.
	Doing Operation   `json:"doing"`
	Done  []Operation `json:"done,omitempty"`
}

// Rates are measured once for each pair of disks, before an engine uses them.
type Rates struct {
	At   time.Time  `json:"at"`
	Data []DiskRate `json:"data"` // in the order of the stores
	Side DiskRate   `json:"side"`
	// Enough indicates that the side disk has at least a tenth of the data disk's performance. Verdict explains the
	// result.
	Enough  bool   `json:"enough"`
	Verdict string `json:"verdict"`
}

// DiskRate is a disk's performance for log writes.
type DiskRate struct {
	Path string `json:"path"`
	// IOPS is the number of 4 KiB writes per second, each synced before the next.
	IOPS float64 `json:"iops"`
	// BandwidthBytes is in bytes per second.
	BandwidthBytes float64 `json:"bandwidth_bytes"`
}

// StepStatus is the record of a provisioning step. Hash covers everything that affects the step's result.
type StepStatus struct {
	Name  string    `json:"name"`
	State string    `json:"state"` // finished | failed | started | due
	Hash  string    `json:"hash"`
	At    time.Time `json:"at"`
}

// Agent describes the agent's process.
type Agent struct {
	Version   string    `json:"version"`
	SHA256    string    `json:"sha256,omitempty"` // of its binary
	PID       int       `json:"pid"`
	StartedAt time.Time `json:"started_at"`
	// Level is the newest format level that its binary supports. It and Release are 0 if the agent is too old to report them.
	Level   uint64        `json:"level,omitempty"`
	Release build.Release `json:"revision,omitempty"`
	// AcceptsOptions and SupportsSetup are always true. Only the provider of 0.6.0 reads them.
	AcceptsOptions bool `json:"accepts_options,omitempty"`
	SupportsSetup  bool `json:"supports_setup,omitempty"`
}

// Support returns what the agent's binary supports.
func (a Agent) Support() build.Support { return build.Support{Level: a.Level, Release: a.Release} }

// Engine states.
const (
	EngineRunning  = "running"  // the process exists and its API responds
	EngineStarting = "starting" // the process exists, but its API does not respond yet
	EngineStopped  = "stopped"  // stopped on request
	EngineFailed   = "failed"   // exited or stopped by systemd; restarted unless it rejects its configuration
	EngineHeld     = "held"     // killed, but blocked in the kernel on disk I/O
	EngineNone     = "none"     // no spec yet
)

// Secondary is the value of api.Failover.Active while a log writes to its side disk.
const Secondary = "secondary"

// Engine is the engine's process as the agent sees it.
type Engine struct {
	State string `json:"state"`
	// Wanted is the desired state: running | stopped.
	Wanted    string    `json:"wanted"`
	PID       int       `json:"pid,omitempty"`
	StartedAt time.Time `json:"started_at,omitzero"`
	Version   string    `json:"version,omitempty"`
	// Restarts counts the automatic restarts since the agent started.
	Restarts int `json:"restarts"`
	// LastExit describes how the previous process exited, with the tail of its log.
	LastExit string `json:"last_exit,omitempty"`
	// RestartRequired lists the differences between the process's configuration and the current one.
	RestartRequired []Change `json:"restart_required,omitempty"`
	// Overridden lists the differences that a restart would not remove, because a systemd drop-in or the environment causes them.
	Overridden  []Override `json:"overridden,omitempty"`
	HTTPAddress string     `json:"http_address,omitempty"`
	// Leader is set only on a client node. It is the address of the leader, or empty while no leader is reachable.
	Leader string `json:"leader,omitempty"`
	// Stores is the engine's response, or nil if it did not respond in time.
	Stores *api.NodeStores `json:"stores,omitempty"`
}

// Override is an attribute whose value in the running engine does not come from the agent.
type Override struct {
	Attribute string `json:"attribute" tfsdk:"attribute"`
	Actual    string `json:"actual" tfsdk:"actual"`
	Wanted    string `json:"wanted" tfsdk:"wanted"`
	// File sets the value: a configuration file, the drop-in itself, or the place of an environment variable.
	File string `json:"file" tfsdk:"file"`
}

// StoreStatus is the observed state of one of the spec's directories.
type StoreStatus struct {
	Path       string `json:"path"`
	ID         string `json:"id,omitempty"`
	Mountpoint string `json:"mountpoint"`
	Device     string `json:"device"`
	MajMin     string `json:"maj_min"`
	FSType     string `json:"fstype"`
	SizeBytes  int64  `json:"size_bytes"`
	FreeBytes  int64  `json:"free_bytes"`
	// Backend is the format of the log on disk: wal | boltdb, or "" if no log exists yet.
	Backend string `json:"backend"`
	// ReadSeconds is how long a starting engine may need to load the store from a slow disk.
	ReadSeconds int64 `json:"read_seconds,omitempty"`
	// Level is the format level that the store's engine last recorded, or 0 if none has.
	Level uint64 `json:"level,omitempty"`
}

// ReadTime is how long the node's engine may take to read all stores when it starts.
func (s Status) ReadTime() (d time.Duration) {
	for _, st := range s.Stores {
		d += time.Duration(st.ReadSeconds) * time.Second
	}
	return d
}

// Problem is a user-facing description of a failure.
type Problem struct {
	What string    `json:"what"`
	Why  string    `json:"why"`
	Next string    `json:"next"`
	At   time.Time `json:"at"`
	// Beside indicates that the problem does not prevent the engine from running.
	Beside bool `json:"beside,omitempty"`
	// Passing indicates that the agent retries automatically within seconds. No action is needed unless the problem
	// persists.
	Passing bool `json:"passing,omitempty"`
	// Kind classifies the problem, as in api.Problem. It may be empty.
	Kind string `json:"kind,omitempty"`
	// Sensitive indicates that Why may quote a provisioning step or its output. The agent withholds it from observers.
	Sensitive bool `json:"-"`
	// Failed indicates that a problem with Beside is the failure of an operation, and not advice.
	Failed bool `json:"-"`
}
