// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Severity ranks a finding.
type Severity string

// The severities, the most urgent first.
const (
	Critical Severity = "critical" // requests fail on a node, or data is at risk
	Warning  Severity = "warning"  // the cluster serves with less protection than configured
	Notice   Severity = "notice"   // needs no action now, and does not affect the Status
)

var severities = []Severity{Critical, Warning, Notice}

// Kind classifies a finding. The values appear in JSON and in Terraform, and must not change.
type Kind string

// The kinds of finding.
const (
	LostWrites         Kind = "lost_writes"
	Quarantined        Kind = "quarantined"
	PartitionFailed    Kind = "partition_failed"
	Diverged           Kind = "diverged"
	LogCorrupt         Kind = "log_corrupt"
	FileCorrupt        Kind = "file_corrupt"
	CorruptionKept     Kind = "corrupt_files_kept"
	NoLeader           Kind = "no_leader"
	NoProgress         Kind = "no_progress"
	NotServing         Kind = "not_ready"
	LinkFailed         Kind = "link_failed"
	Unreachable        Kind = "unreachable"
	EngineUnresponsive Kind = "engine_unresponsive"
	EngineHeld         Kind = "engine_held"
	EngineExited       Kind = "engine_exited"
	EngineStopped      Kind = "engine_stopped"
	EngineStarting     Kind = "engine_starting"
	CutOff             Kind = "cut_off"
	DiskFailed         Kind = "disk_failed"
	DiskHung           Kind = "disk_hung"
	DiskFull           Kind = "disk_full"
	DiskFilling        Kind = "disk_filling"
	DiskSlow           Kind = "disk_slow"
	LostWithDisk       Kind = "lost_with_faulty_disk"
	SideFull           Kind = "side_disk_full"
	IOTimeout          Kind = "io_timeout"
	FailedOver         Kind = "failed_over"
	SideUnhealthy      Kind = "side_disk_unhealthy"
	SetupPending       Kind = "setup_pending"
	Migrating          Kind = "migration_pending"
	Moving             Kind = "move_from_consul"
	MovePaused         Kind = "move_paused"
	Joining            Kind = "joining"
	Lagging            Kind = "lagging"
	PartialPartition   Kind = "partial_partition"
	PortBlocked        Kind = "port_blocked"
	UDPBlocked         Kind = "udp_blocked"
	DataQuota          Kind = "data_quota"
	PrefixQuota        Kind = "prefix_quota"
	Overloaded         Kind = "overloaded"
	Limited            Kind = "limited"
	TurnedAway         Kind = "connections_refused"
	Draining           Kind = "draining"
	Backup             Kind = "backup"
	BackupRetention    Kind = "backup_retention"
	Certificate        Kind = "certificate"
	ClientCertificate  Kind = "client_certificate"
	Credential         Kind = "credential"
	TokenEnding        Kind = "token_expiring"
	Unenforced         Kind = "security_not_enforced"
	Plaintext          Kind = "plaintext"
	Weak               Kind = "weak_security"
	Revoked            Kind = "certificates_revoked"
	ReadableSecrets    Kind = "readable_secrets"
	LenientDefault     Kind = "lenient_default"
	Overridden         Kind = "configuration_overridden"
	KeyIgnored         Kind = "key_ignored"
	Services           Kind = "services_not_synced"
	DuplicateName      Kind = "duplicate_name"
	OtherCluster       Kind = "other_cluster"
	ChangedCluster     Kind = "changed_cluster"
	DuplicateServer    Kind = "duplicate_server"
	ClockSkew          Kind = "clock_skew"
	BootDisk           Kind = "boot_disk_hung"
	NotLocked          Kind = "program_not_locked"
	Other              Kind = "other"
	FailoverOff        Kind = "failover_off"
	Placement          Kind = "placement"
	PreferredLocality  Kind = "preferred_locality"
)

// effect is a set of consequences that a kind of finding has.
type effect uint8

const (
	// notReady: the node is not a serving member of the cluster.
	notReady effect = 1 << iota
	// noQuorum: the server cannot be relied on to acknowledge writes.
	noQuorum
	// atRisk: the engine may exit soon, and might not start again after a stop.
	atRisk
	// repairable: an apply resolves the condition, by starting or restarting a process or by waiting.
	repairable

	down = notReady | noQuorum
)

type kindInfo struct {
	kind    Kind
	effects effect
	title   string
	outcome string
}

// kinds is ordered by urgency within a severity.
var kinds = []kindInfo{
	{LostWrites, down, "A server has writes that the cluster has lost", "has the same writes as the cluster again"},
	{Quarantined, down, "A server is quarantined", "has left its quarantine"},
	{PartitionFailed, down, "A partition has failed on a server", "runs the partition again"},
	{Diverged, 0, "Servers have different data", "has the same data as the other servers again"},
	{LogCorrupt, 0, "A raft log is corrupt", "has an intact raft log again"},
	{FileCorrupt, noQuorum | repairable, "A file of a server is corrupt", "has intact files again"},
	{NoLeader, 0, "The cluster has no leader", "has a leader again"},
	{NoProgress, 0, "The leader cannot commit writes", "has a leader that commits writes again"},
	{LostWithDisk, repairable, "A server with a faulty disk has stopped responding", "responds again"},
	{Unreachable, down | repairable, "Nodes cannot be reached", "responds again"},
	{EngineUnresponsive, down | repairable, "An engine does not respond", "has an engine that responds again"},
	{EngineHeld, down, "An engine is blocked by a disk", "has an engine that its disk has released"},
	{EngineExited, down | repairable, "An engine exited unexpectedly", "has an engine that stays up"},
	{EngineStopped, down | repairable, "An engine is stopped", "runs its engine again"},
	{EngineStarting, down | repairable, "An engine is starting", "has started its engine"},
	{OtherCluster, 0, "A node has found another cluster, and does not join it", "has stopped meeting another cluster"},
	{CutOff, down, "A node is cut off from the leader", "reaches the leader again"},
	{LinkFailed, noQuorum, "A network link between two nodes fails", "has working links to the other nodes again"},
	{DiskFailed, noQuorum | atRisk, "A data disk is failing", "can store data again"},
	{DiskHung, noQuorum | atRisk, "A data disk does not respond", "has resumed its writes"},
	{DiskFull, 0, "A data disk is nearly full", "has enough disk space again"},
	{SideFull, 0, "A side disk is almost full", "has enough space on its side disk again"},
	{FailedOver, atRisk, "A log has failed over to its side disk", "writes to its data disk again"},
	{SideUnhealthy, 0, "A side disk is unhealthy", "has a healthy side disk again"},
	{BootDisk, 0, "A log or configuration file does not respond", "can use its log and configuration files again"},
	{SetupPending, repairable, "The cluster does not accept clients yet", "accepts clients now"},
	{Migrating, 0, "A migration into the cluster is not complete", "has left the migration mode"},
	{MovePaused, 0, "A switch between Consul and Holdfast holds writes", "has ended the pause of the switch"},
	{Joining, down | repairable, "A server is not a full member of the cluster yet", "is a full member of the cluster now"},
	{Lagging, noQuorum, "A server lags behind the leader", "has caught up with the leader"},
	{NotServing, down, "A server is not ready", "is ready now"},
	{PartialPartition, noQuorum, "Two servers reach each other only through a third", "has stopped reaching other servers through a third"},
	{PortBlocked, 0, "A running node accepts no connections from other nodes", "has open ports to and from the other nodes again"},
	{DataQuota, 0, "The data is near or above its quota", "has enough space within its data quota again"},
	{Overloaded, 0, "A node refuses requests because it is overloaded", "has capacity for its requests again"},
	{Draining, 0, "A node is drained from its load balancer", "is available to its load balancer again"},
	{Backup, 0, "Backups are failing", "has no failing or missing backups now"},
	{BackupRetention, 0, "Expired backups cannot be deleted", "has no backups left that it fails to delete"},
	{Certificate, 0, "A certificate is expiring", "has certificates that need no attention now"},
	{ClientCertificate, 0, "A client's certificate is expiring or has expired", "has stopped seeing expiring certificates of clients"},
	{Credential, 0, "A node's token or a credential of an auth method is expiring", "has stopped using the expiring credential"},
	{Unenforced, 0, "A security setting is not enforced", "enforces its security settings now"},
	{Overridden, 0, "A systemd drop-in or the environment overrides the configuration", "runs with its own configuration again"},
	{DuplicateServer, 0, "Two processes have run as one server", "has stopped seeing a second process of a server"},
	{ClockSkew, 0, "The clocks of the servers differ", "has the same time as the other servers again"},
	{DuplicateName, 0, "Two nodes have the same name", "has a unique name now"},
	{Services, 0, "Services of a node are not in the catalog, or not saved", "has its services saved and in the catalog again"},
	{PreferredLocality, 0, "No voter is in the preferred locality", "has stopped waiting for a voter in the preferred locality"},
	{Other, 0, "A node reports a problem", "has recovered from the problem"},
	{FailoverOff, 0, "A log cannot fail over to its side disk", "can fail over to its side disk now"},
	{IOTimeout, 0, "An I/O timeout would interrupt failover", "has an I/O timeout that allows failover now"},
	{DiskSlow, 0, "A data disk is slow", "has a data disk of normal speed again"},
	{TurnedAway, 0, "A node has had no capacity for new connections", "accepts new connections again"},
	{DiskFilling, 0, "Less than a quarter of a data disk is free", "has enough free space on its data disk again"},
	{TokenEnding, 0, "An ACL token is expiring", "knows of no expiring token now"},
	{PrefixQuota, 0, "A key prefix is near or above its quota", "has enough space within the quotas of its prefixes again"},
	{Limited, 0, "Clients exceed a rate, a cap or a size limit", "has clients that stay within their limits again"},
	{LenientDefault, 0, "The cluster keeps a less secure or less compatible default of an earlier release", "has the safer setting now"},
	{Moving, 0, "A move from Consul is in progress", "has left this phase of the move from Consul"},
	{ChangedCluster, 0, "A node has moved here from another cluster", "has been in this cluster for a day now"},
	{ReadableSecrets, 0, "The cluster stores the secrets of tokens", "stores only hashes of the tokens' secrets now"},
	{Plaintext, 0, "Other machines can reach a listener without TLS", "has stopped exposing a listener without TLS"},
	{Weak, 0, "A node runs with a security weakness that Consul also accepts", "runs without the security weakness now"},
	{KeyIgnored, 0, "A configuration key that matters in an incident is ignored", "runs without the ignored configuration key now"},
	{Revoked, 0, "Certificates are revoked", "has an empty list of revoked certificates now"},
	{NotLocked, 0, "The program is not locked in memory", "has its program locked in memory now"},
	{UDPBlocked, 0, "UDP is blocked between the nodes", "reaches the other nodes over UDP again"},
	{CorruptionKept, 0, "Corrupt files are kept after a repair", "has no corrupt files left"},
	{Placement, 0, "The voters are not spread over enough localities", "sees the voters spread over enough localities now"},
}

// Kinds returns all kinds, the most urgent first.
func Kinds() (all []Kind) {
	for _, info := range kinds {
		all = append(all, info.kind)
	}
	return all
}

// KindOf converts the kind in an engine's or agent's report. It is Other if that is missing or from a later version.
func KindOf(reported string) Kind { return kinds[Kind(reported).rank()].kind }

func (k Kind) rank() int {
	if i := slices.IndexFunc(kinds, func(info kindInfo) bool { return info.kind == k }); i >= 0 {
		return i
	}
	return Other.rank()
}

func (k Kind) has(e effect) bool { return kinds[k.rank()].effects&e != 0 }

// Title is a heading for findings of this kind.
func (k Kind) Title() string { return kinds[k.rank()].title }

// Outcome says what has happened when a finding of this kind is resolved. It completes a sentence that starts with the node, or
// with the cluster.
func (k Kind) Outcome() string { return kinds[k.rank()].outcome }

// Repairable reports whether an apply resolves findings of this kind.
func (k Kind) Repairable() bool { return k.has(repairable) }

// Advisory reports whether an engine's problem of this kind is only a notice. One team that fills its prefix, for example, must
// not make the cluster degraded.
func (k Kind) Advisory() bool {
	return slices.Contains([]Kind{
		Placement, NotLocked, LenientDefault, Moving, ReadableSecrets, Revoked, CorruptionKept, PrefixQuota, Limited, UDPBlocked, DuplicateServer,
		Plaintext, Weak, KeyIgnored, TurnedAway, TokenEnding, ChangedCluster,
	}, k)
}

// Finding is one problem and its remedy.
type Finding struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	Variant  Variant  `json:"-"`
	// Node is empty for a finding about the whole cluster.
	Node string `json:"node,omitempty"`
	Role Role   `json:"-"`
	// Partition is empty unless the finding is limited to one partition.
	Partition string `json:"partition,omitempty"`
	// Summary is a clause that stays the same while the problem lasts. Detail may hold figures that change.
	Summary string `json:"summary"`
	Detail  string `json:"detail,omitempty"`
	// Remedy consists of complete sentences.
	Remedy string `json:"remedy"`
	// Since is when the problem started, if that is known.
	Since time.Time `json:"since,omitzero"`
	// Transient is true if a healthy cluster shows this briefly, after a restart or under load. Observe it again
	// before reporting it.
	Transient bool `json:"-"`
	// Harmless is true if this case endangers neither the quorum nor a restart, although others of its kind do.
	Harmless bool `json:"-"`
}

// Problem returns the node, the summary and the detail as one clause.
func (f Finding) Problem() string {
	text := f.Summary
	if f.Node != "" {
		text = "node " + f.Node + ": " + text
	}
	if f.Detail != "" {
		text += ": " + strings.TrimSuffix(f.Detail, ".")
	}
	return text
}

// String returns the problem and its remedy.
func (f Finding) String() string { return strings.TrimSpace(f.Problem() + ". " + f.Remedy) }

// BlocksStop reports whether the finding makes it unsafe to stop the named server: the other voters must form a
// healthy quorum without it, and its own engine must be able to start again.
func (f Finding) BlocksStop(server string) bool {
	if f.Harmless {
		return false
	}
	switch f.Node {
	case "":
		return f.Kind == NoLeader || f.Kind == NoProgress
	case server:
		return f.Kind.has(atRisk)
	}
	return f.Role == Voter && f.Kind.has(noQuorum|atRisk)
}

// NotReady reports whether the finding means that its node is not a serving member of the cluster.
func (f Finding) NotReady() bool { return f.Kind.has(notReady) }

func byUrgency(a, b Finding) int {
	return cmp.Or(
		cmp.Compare(slices.Index(severities, a.Severity), slices.Index(severities, b.Severity)),
		cmp.Compare(a.Kind.rank(), b.Kind.rank()), cmp.Compare(a.Node, b.Node))
}
