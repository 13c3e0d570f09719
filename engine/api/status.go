// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import "time"

// IncidentKind classifies an Incident.
type IncidentKind string

// The kinds of incident.
const (
	IncidentElection  IncidentKind = "election"  // Node became the leader of a partition
	IncidentFailover  IncidentKind = "failover"  // a log moved to its side disk
	IncidentFailback  IncidentKind = "failback"  // a log returned to its data disk
	IncidentStall     IncidentKind = "stall"     // a data disk blocked its log
	IncidentDeparture IncidentKind = "departure" // Node stopped responding while one of its stores was faulty
)

// An Incident is an election or a disk stall.
type Incident struct {
	At   time.Time    `json:"at"`
	Kind IncidentKind `json:"kind"`
	Node string       `json:"node"`
	// Detail completes a sentence that starts with the node.
	Detail string `json:"detail"`
}

// DataUsage is the size of a server's data. QuotaBytes is 0 if there is no quota.
type DataUsage struct {
	Bytes      int64 `json:"bytes"`
	QuotaBytes int64 `json:"quota_bytes"`
}

// Integrity is what a server knows about corruption in the files of one store.
type Integrity struct {
	// LastScrub is when the scrubber last finished reading all files. It is zero until the first pass after a start.
	LastScrub time.Time `json:"last_scrub,omitzero"`
	// ScrubbedBytes is how much that pass read.
	ScrubbedBytes int64 `json:"scrubbed_bytes,omitempty"`
	// ScrubError is why the latest pass could not read a file, for a reason other than corruption.
	ScrubError string `json:"scrub_error,omitempty"`
	// Damage lists the corrupt files that are not repaired yet.
	Damage []Damage `json:"damage,omitempty"`
	// Repair is the state of their repair, and RepairReason explains it. Both are empty without damage.
	Repair       RepairState `json:"repair,omitempty"`
	RepairReason string      `json:"repair_reason,omitempty"`
	// Evidence lists the directories that keep corrupt files, the oldest first. Only an operator deletes them.
	Evidence []string `json:"evidence,omitempty"`
}

// Damage describes a corrupt file.
type Damage struct {
	Path    string    `json:"path"`
	Error   string    `json:"error"`
	FoundAt time.Time `json:"found_at"`
}

// RepairState is the progress of a server's repair of its corrupt files.
type RepairState string

const (
	// RepairFromMemory means that the server is replacing the files with its state in memory.
	RepairFromMemory RepairState = "from_memory"
	// RepairWaiting means that the server must rejoin the cluster with an empty log, and may not do so yet.
	RepairWaiting RepairState = "waiting"
	// RepairDisabled means that the setting storage.auto_repair is false.
	RepairDisabled RepairState = "disabled"
)

// LeaderPlacement is the state of a partition's leader placement, as one server sees it.
type LeaderPlacement struct {
	Mode              string `json:"mode"` // auto | off
	PreferredLocality string `json:"preferred_locality,omitempty"`
	// Decision explains why leadership stays or is about to move. Only the leader reports it.
	Decision string `json:"decision,omitempty"`
	// Voters are sorted by ID.
	Voters []PlacementVoter `json:"voters"`
	// LastMove is nil if no running server remembers a transfer by leader placement or by an operator.
	LastMove *LeaderMove `json:"last_move,omitempty"`
}

// PlacementVoter is a voter as a possible leader.
type PlacementVoter struct {
	ID       string `json:"id"`
	Locality string `json:"locality,omitempty"`
	// QuorumLatencyMS is the round-trip time in which the server reaches a majority. It is 0 if that is unknown.
	QuorumLatencyMS float64 `json:"quorum_latency_ms,omitempty"`
	// Ineligible is why leadership would not move to the server now.
	Ineligible string `json:"ineligible,omitempty"`
}

// LeaderMove is a leadership transfer between two servers, which are named by their IDs.
type LeaderMove struct {
	At     time.Time `json:"at"`
	From   string    `json:"from"`
	To     string    `json:"to"`
	Reason string    `json:"reason"` // latency | locality | slow_leader | manual
}

// StateHash is the result of comparing a server's replica of a partition with those of the other servers.
type StateHash struct {
	// Index is the raft index at which the state was last hashed, 0 if it has not been.
	// Hashes are comparable only at the same index.
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
	// Tables has the hash of each non-empty table.
	Tables map[string]string `json:"tables,omitempty"`
	// Current is true if the server has applied no write since Index.
	Current bool `json:"current"`
	// Matching lists the other servers that have the same hash at Index, by server ID.
	Matching []string `json:"matching,omitempty"`
	// Differing lists the servers that differ from this one while no hash has a majority.
	Differing []string `json:"differing,omitempty"`
	// Diverged lists the servers that differ from the majority.
	Diverged []string `json:"diverged,omitempty"`
	// Quarantined is true if this server differs from the majority and has stopped serving the partition.
	Quarantined bool `json:"quarantined,omitempty"`
	// LostWrites lists the servers among Diverged that have writes which the cluster has lost.
	LostWrites []LostWrites `json:"lost_writes,omitempty"`
}

// LostWrites is a range of raft entries that a quarantined server has applied, and that the leader of a term lacked.
type LostWrites struct {
	Server     string `json:"server"`
	FirstIndex uint64 `json:"first_index"`
	LastIndex  uint64 `json:"last_index"`
	Leader     string `json:"leader"`
	Term       uint64 `json:"term"`
}

// Mismatch reports whether replicas are known to differ. It is false for a nil receiver.
func (h *StateHash) Mismatch() bool { return h != nil && len(h.Differing)+len(h.Diverged) > 0 }

// Quarantined reports whether the server has stopped serving the partition because its data differs from the majority's.
func (p *Partition) Quarantined() bool { return p.StateHash != nil && p.StateHash.Quarantined }
