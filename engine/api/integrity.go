// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import "time"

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

// RepairState is how far a server is with the repair of its corrupt files.
type RepairState string

const (
	// RepairFromMemory means that the server is replacing the files with its state in memory.
	RepairFromMemory RepairState = "from_memory"
	// RepairWaiting means that the server must rejoin the cluster with an empty log, and may not do so yet.
	RepairWaiting RepairState = "waiting"
	// RepairDisabled means that the setting storage.auto_repair is false.
	RepairDisabled RepairState = "disabled"
)
