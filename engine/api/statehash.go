// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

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
}

// Mismatch reports whether replicas are known to differ. It is false for a nil receiver.
func (h *StateHash) Mismatch() bool { return h != nil && len(h.Differing)+len(h.Diverged) > 0 }

// Quarantined reports whether the server has stopped serving the partition because its data differs from the majority's.
func (p *Partition) Quarantined() bool { return p.StateHash != nil && p.StateHash.Quarantined }
