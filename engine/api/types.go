// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import "time"

// KVPair is a key as returned by Consul's /v1/kv. In JSON, Value is base64-encoded.
type KVPair struct {
	LockIndex   uint64
	Key         string
	Flags       uint64
	Value       []byte
	Session     string `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
}

// Session is a session as returned by Consul's /v1/session. In JSON, LockDelay is in nanoseconds.
type Session struct {
	ID            string
	Name          string
	Node          string
	LockDelay     time.Duration
	Behavior      string // "release" or "delete": what happens to held keys on invalidation
	TTL           string
	NodeChecks    []string
	ServiceChecks []ServiceCheck
	CreateIndex   uint64
	ModifyIndex   uint64
}

// ServiceCheck names a check of a service that a session depends on.
type ServiceCheck struct {
	ID        string
	Namespace string `json:",omitempty"`
}

// RaftServer is one server of a raft configuration, as Consul names its fields.
type RaftServer struct {
	ID              string
	Node            string
	Address         string
	Leader          bool
	ProtocolVersion string
	Voter           bool
	LastIndex       uint64
}

// RaftConfiguration is the response of /v1/operator/raft/configuration.
type RaftConfiguration struct {
	Servers []RaftServer
	Index   uint64
}

// LeaderTransfer is the response of /v1/operator/raft/transfer-leader.
type LeaderTransfer struct {
	Success bool
}

// Level is the response of GET /v1/operator/level. A partition never writes a format above its level, so every version
// that supports the level can read its data.
type Level struct {
	// Level is 0 if the node has not caught up since it started.
	Level uint64 `json:"level"`
	// Known is the highest level that all servers support, or 0 if a server does not respond.
	Known uint64 `json:"known"`
	// Servers maps each server ID to the highest level that the server supports.
	Servers map[string]uint64 `json:"servers"`
	// Recovery has the servers that a recovery must consider. It is set only by a node that has no leader.
	Recovery []RecoveryServer `json:"recovery,omitempty"`
}

// RecoveryServer is a member of a partition that has no leader, or a former member that responds.
type RecoveryServer struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	// Voter reports whether it votes according to the most complete log among the responding servers.
	Voter    bool `json:"voter"`
	Responds bool `json:"responds"`
}

// Settings is the response of GET /v1/operator/settings: every cluster setting by name. Values are the strings that the
// user set, with durations in Go syntax.
type Settings struct {
	// Settings holds the current values, including defaults.
	Settings map[string]string `json:"settings"`
	// Set lists the settings that were set explicitly.
	Set []string `json:"set"`
	// Index is the partition index of the last change.
	Index uint64 `json:"index"`
}

// SettingsChange is the body of PUT /v1/operator/settings. A null value resets a setting to its default. The change is
// atomic.
type SettingsChange struct {
	Settings map[string]*string `json:"settings"`
}

// NodeStores is the response of GET /_status/stores: the status of one engine. It is served from memory, so it is
// available even while every disk of the node hangs.
type NodeStores struct {
	Node      string    `json:"node"`
	NodeID    string    `json:"node_id"`
	Cluster   string    `json:"cluster"`
	ClusterID string    `json:"cluster_id"`
	Version   string    `json:"version"`
	StartedAt time.Time `json:"started_at"`
	// Datacenter and Origin are reported by a server that has a cluster.
	Datacenter string `json:"datacenter,omitempty"`
	Origin     Origin `json:"origin,omitzero"`
	// ConfigHash is the hash of the configuration that this process runs with. It lets an agent detect that a written
	// configuration is not active yet.
	ConfigHash string  `json:"config_hash"`
	Stores     []Store `json:"stores"`
	// Problems lists conditions that need attention, such as limits that the node approaches or has reached.
	Problems []Problem `json:"problems,omitempty"`
	// Backup is nil if scheduled backups are disabled.
	Backup *Backup `json:"backup,omitempty"`
	// LoadBalancer is nil if the node has no health port.
	LoadBalancer *LoadBalancer `json:"load_balancer,omitempty"`
	// Data is nil on a client node. History lists the node's recent incidents since it started, oldest first.
	Data    *DataUsage `json:"data,omitempty"`
	History []Incident `json:"history,omitempty"`
	// Departures lists the other servers that stopped responding while one of their stores was faulty.
	Departures []Departure `json:"departures,omitempty"`
	// SetupPending means that the cluster accepts no clients until its restore and ACL setup are complete.
	SetupPending bool `json:"setup_pending,omitempty"`
	// HostAgent means that a host agent runs this server, so that an apply can repair it.
	HostAgent bool `json:"host_agent,omitempty"`
	// Config is the configuration that this process runs with. It is only reported over plain HTTP, to the host agent
	// or a caller with agent:read.
	Config *RunningConfig `json:"config,omitempty"`
	// Unauthenticated is true if other machines can use the node's server port with neither a certificate nor the gossip key.
	Unauthenticated bool `json:"unauthenticated_server_port,omitempty"`
	// Uncertified is zero if the node asks all callers for a certificate.
	Uncertified Uncertified `json:"uncertified,omitzero"`
	// ConsulAgentHash identifies the addresses of the Consul agent that a client node stands in front of.
	ConsulAgentHash string `json:"consul_agent_hash,omitempty"`
	// Views is nil unless a client node holds views, or a server updates those of client nodes.
	Views *Views `json:"views,omitempty"`
	// Replicas is the raft group of the default partition. Only its leader reports it.
	Replicas []Replica `json:"replicas,omitempty"`
	// Authority is nil unless this server signs the certificates of client nodes with an authority of its own.
	Authority *Authority `json:"authority,omitempty"`
}

// Uncertified names the callers that a node does not ask for a certificate, so that it cannot refuse a revoked one.
type Uncertified struct {
	// Nodes means that the server port uses no certificates.
	Nodes bool `json:"nodes,omitempty"`
	// Clients means that the node has no HTTPS, or that it requests no client certificates there.
	Clients bool `json:"clients,omitempty"`
}

// Authority is the enrollment authority of a server.
type Authority struct {
	ID        string    `json:"id"`
	ExpiresAt time.Time `json:"expires_at"`
}

// Replica is a server of a raft group, as its leader sees it.
type Replica struct {
	Node  string `json:"node"`
	Voter bool   `json:"voter"`
	// LastIndex is 0 until the server has accepted an entry in the leader's term.
	LastIndex uint64 `json:"last_index"`
}

// RunningConfig is the configuration of a running engine, without secrets.
type RunningConfig struct {
	// Files are the configuration files, in the order in which they were read.
	Files []string `json:"files"`
	// Values are keyed by attribute, such as raft_logstore.backend.
	Values map[string]string `json:"values"`
	// Sources has the file that set an attribute, unless that is the first one. It is empty for a flag, and VariableSource
	// followed by the name for an environment variable.
	Sources map[string]string `json:"sources,omitempty"`
}

// VariableSource starts an element of RunningConfig.Sources that names an environment variable.
const VariableSource = "$"

// Backup is a node's view of the scheduled backups that the leader takes.
type Backup struct {
	Destination     string `json:"destination"`
	Interval        string `json:"interval"`
	CredentialsFile string `json:"credentials_file,omitempty"` // path on the node
	// Last is the newest archive at the destination, or nil. Count is the number of archives there.
	Last  *BackupFile `json:"last,omitempty"`
	Count int         `json:"count"`
	// NextAt is when the next backup is due. It is zero until the destination has responded.
	NextAt time.Time `json:"next_at,omitzero"`
	// RunningSince is zero unless this node is taking a backup.
	RunningSince time.Time `json:"running_since,omitzero"`
	// Error is why this node's last attempt to take a backup or to list the destination failed. It is cleared by the
	// next success.
	Error    string    `json:"error,omitempty"`
	FailedAt time.Time `json:"failed_at,omitzero"`
	// RetentionError is why this node could not delete expired archives after its last backup.
	RetentionError string `json:"retention_error,omitempty"`
	// Encrypted means that this node encrypts the backups that it takes.
	Encrypted bool `json:"encrypted,omitempty"`
	// ListedAt is when this node began its latest successful listing of the destination.
	ListedAt time.Time `json:"listed_at,omitzero"`
	// LostAt is when this node last found that its newest archive had disappeared from the destination.
	LostAt time.Time `json:"lost_at,omitzero"`
	// Seen has the last few backups that were the newest one for this node, the oldest first. It may be nil. The pointer keeps
	// Backup comparable.
	Seen *[]SeenBackup `json:"seen,omitempty"`
}

// SeenBackup is a backup that started at At, and that a node found complete at SeenAt.
type SeenBackup struct {
	At     time.Time `json:"at"`
	SeenAt time.Time `json:"seen_at"`
}

// BackupFile is an archive at the destination of backups.
type BackupFile struct {
	Name      string    `json:"name"`
	At        time.Time `json:"at"` // start time of the backup
	SizeBytes int64     `json:"size_bytes"`
}

// Problem is a condition that needs an operator's attention.
type Problem struct {
	What string `json:"what"`
	Why  string `json:"why"`
	Next string `json:"next"` // suggested remedy
	// Failing means that the problem already causes requests to be rejected.
	Failing bool `json:"failing,omitempty"`
	// Kind classifies the problem, for example as backup, certificate or diverged. It may be empty.
	Kind string `json:"kind,omitempty"`
	// Subjects is nil unless the problem is about something whose name requires a permission.
	Subjects *Subjects `json:"subjects,omitempty"`
	// FromHostAgent means that the node's host agent has found the problem, and not its engine.
	FromHostAgent bool `json:"from_host_agent,omitempty"`
}

// String formats the problem on one line.
func (p Problem) String() string { return p.What + ": " + p.Why + ". " + p.Next }

// Store is one store of a node.
type Store struct {
	ID         string   `json:"id"`
	Path       string   `json:"path"`
	Mountpoint string   `json:"mountpoint"`
	Device     string   `json:"device"`
	MajMin     string   `json:"maj_min"`
	SizeBytes  int64    `json:"size_bytes"`
	FreeBytes  int64    `json:"free_bytes"`
	Attrs      []string `json:"attrs"`
	// Partitions names the raft groups whose log this store keeps.
	Partitions        []Partition `json:"partitions"`
	ConfiguredBackend string      `json:"configured_backend"`
	EffectiveBackend  string      `json:"effective_backend"`
	Failover          Failover    `json:"failover"`
	// Verification is nil where the log is not verified.
	Verification *Verification `json:"verification,omitempty"`
	// Integrity reports the checks of the files, and their damage.
	Integrity *Integrity `json:"integrity,omitempty"`
	// Condition is the verdict on the store.
	Condition Condition `json:"condition,omitzero"`
}

// Partition is one raft group as this node sees it.
type Partition struct {
	Name         string `json:"name"`
	State        string `json:"state"` // Leader | Follower | Candidate | Shutdown | Waiting
	Leader       string `json:"leader"`
	LeaderAddr   string `json:"leader_address"`
	Term         uint64 `json:"term"`
	CommitIndex  uint64 `json:"commit_index"`
	AppliedIndex uint64 `json:"applied_index"`
	LastIndex    uint64 `json:"last_index"`
	// Index is the partition's own index: one step per command.
	Index uint64 `json:"index"`
	Keys  int64  `json:"keys"`
	// LastContactMS is the time since the last contact with the leader, in milliseconds. It is 0 on the leader, and -1
	// if there has been no contact.
	LastContactMS int64 `json:"last_contact_ms"`
	// Lineage identifies the bootstrap or recovery that the log descends from. It is empty for a cluster that a release
	// before 0.2.0 bootstrapped, until its first recovery.
	Lineage string `json:"lineage,omitempty"`
	// Recoveries counts the recoveries since the bootstrap.
	Recoveries int `json:"recoveries,omitempty"`
	// Waiting describes what the server is waiting for to become a member of the group. It is empty for a member. In
	// the state Waiting, the server has no log yet.
	Waiting string `json:"waiting,omitempty"`
	// NotReady is why the server is not ready in this partition. It is empty while it is ready.
	NotReady string `json:"not_ready,omitempty"`
	// NoProgress is why this server, the leader, cannot commit writes. It is empty while it can, and on followers.
	NoProgress string `json:"no_progress,omitempty"`
	// Error is the first background failure of the group, if any.
	Error string `json:"error,omitempty"`
	// StateHash is nil until the server has compared its data with the other servers.
	StateHash *StateHash `json:"state_hash,omitempty"`
	// Placement is nil until raft runs.
	Placement *LeaderPlacement `json:"leader_placement,omitempty"`
	// KVHistory is nil while the history of keys is disabled.
	KVHistory *KVHistoryStatus `json:"kv_history,omitempty"`
}

// Failover is the state of a store's failover log. Durations are nanoseconds
// since the engine started, as CockroachDB counts them.
type Failover struct {
	// Mode is the configured mode: side-disk | among-stores | disabled.
	Mode string `json:"mode"`
	// Active is the directory that the log writes to: primary | secondary.
	Active string `json:"active"`
	Sides  []Side `json:"sides"`
	// Off explains why failover is currently unavailable although a mode is configured. It is empty if failover is
	// available.
	Off string `json:"off,omitempty"`
	// UnusedDisk is true if the mode is disabled, although the node has several stores, or a host agent, whose nodes
	// usually have a side disk.
	UnusedDisk bool `json:"unused_disk,omitempty"`
	// SwitchCount counts switches from primary to secondary and vice versa.
	SwitchCount uint64 `json:"switch_count"`
	// HedgeCount counts late operations that went to both disks without a switch.
	HedgeCount          uint64 `json:"hedge_count"`
	PrimaryDurationNS   int64  `json:"primary_duration_ns"`
	SecondaryDurationNS int64  `json:"secondary_duration_ns"`
	// HedgeNS is the delay after which a small operation counts as late.
	HedgeNS    int64   `json:"hedge_ns"`
	LastSwitch *Switch `json:"last_switch"`
	// Replayed is the number of operations that were replayed from a side disk at startup.
	Replayed int `json:"replayed"`
	// Pending and PendingBytes are the operations, and the bytes of log entries, that have not been written to the
	// primary yet.
	Pending      int   `json:"pending"`
	PendingBytes int64 `json:"pending_bytes"`
	// HungNS is the duration of the call in progress on the primary, or 0 if it is idle.
	HungNS int64 `json:"hung_ns"`
	// PrimaryError is the primary's latest error. It is cleared when the primary recovers.
	PrimaryError string `json:"primary_error,omitempty"`
	// Outlasting means that the data disk has stalled or failed for longer than storage.max_sync_duration, and that the
	// engine keeps serving from its side disk, as storage.max_sync_exit allows.
	Outlasting bool `json:"outlasting,omitempty"`
	// KeepsUp means that the log is on its side disk only because of slow calls: the data disk has nearly all entries, and its
	// current call has neither failed nor taken 1 s.
	KeepsUp bool `json:"keeps_up,omitempty"`
}

// Switch is the latest change of a log's active directory.
type Switch struct {
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
}

// Verification holds the results of verifying a store's log since the engine started.
type Verification struct {
	Interval              string `json:"interval"` // time between a leader's checkpoints, as a Go duration
	CheckpointsWritten    uint64 `json:"checkpoints_written"`
	RangesVerified        uint64 `json:"ranges_verified"`
	ReadChecksumFailures  uint64 `json:"read_checksum_failures"`
	WriteChecksumFailures uint64 `json:"write_checksum_failures"`
	DroppedReports        uint64 `json:"dropped_reports"`
	// RepairedFailures counts those of ReadChecksumFailures whose corrupt file the server has repaired since.
	RepairedFailures uint64 `json:"repaired_failures,omitempty"`
	// Skipped counts the ranges that were not compared, by reason: busy (the dropped reports), compacted, truncated,
	// in_snapshot, uncovered, newer_version.
	Skipped map[string]uint64 `json:"skipped,omitempty"`
	// LastReport is nil until the first range has been read. LastFailure is nil until a range has failed verification.
	LastReport  *VerificationReport `json:"last_report"`
	LastFailure *VerificationReport `json:"last_failure,omitempty"`
}

// VerificationReport is the result of verifying the log entries RangeStart ≤ i < RangeEnd.
type VerificationReport struct {
	At time.Time `json:"at"`
	// Result is ok, in_flight_corruption (this server received different data than the leader wrote) or
	// storage_corruption (it read different data than it wrote).
	Result     string `json:"result"`
	RangeStart uint64 `json:"range_start"`
	RangeEnd   uint64 `json:"range_end"`
	// Each checksum is 16 hexadecimal digits, or empty if it is unknown. WriteChecksum is unknown for a range that
	// began before the engine started.
	LeaderChecksum string `json:"leader_checksum"`
	WriteChecksum  string `json:"write_checksum"`
	ReadChecksum   string `json:"read_checksum"`
	// Entry is the index of the first entry that is known to be corrupt, or 0.
	Entry     uint64 `json:"entry,omitempty"`
	ElapsedNS int64  `json:"elapsed_ns"`
	// Error is why an entry or the checkpoint could not be read.
	Error string `json:"error,omitempty"`
}

// Side is a directory that a store's log may fail over to.
type Side struct {
	Path      string `json:"path"`
	Device    string `json:"device"`
	Healthy   bool   `json:"healthy"`
	Armed     bool   `json:"armed"` // if false, the directory is never written to
	FreeBytes int64  `json:"free_bytes"`
	// JournalBytes is the size of the journaled data that the primary lacks, and BudgetBytes is its limit. Alarm is set
	// at 80 % of the limit.
	JournalBytes int64  `json:"journal_bytes"`
	BudgetBytes  int64  `json:"budget_bytes"`
	Alarm        bool   `json:"alarm"`
	Error        string `json:"error,omitempty"`
	// TimeLeftNS estimates when a stall starts to cost writes, at their recent rate. It is 0 unless the journal grows.
	TimeLeftNS int64 `json:"time_left_ns,omitempty"`
	// DataDiskFirst means that the data outgrows the data disk at that time. Otherwise the journal is full then.
	DataDiskFirst bool `json:"data_disk_first,omitempty"`
	// ShortOfSpace means that the side disk has too little free space to bridge a stall.
	ShortOfSpace bool `json:"short_of_space,omitempty"`
	// Late means that the log has failed over, and that the latest write to the side disk did not return in time, or that
	// the disk has paused repeatedly in the last minute. Healthy ignores how long completed calls took.
	Late bool `json:"late,omitempty"`
}
