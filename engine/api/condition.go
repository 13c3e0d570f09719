// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import "time"

// StoreState is the verdict on a store's disks.
type StoreState string

// The states of a store.
const (
	StoreWorking      StoreState = "working"
	StoreSlow         StoreState = "slow"           // the data disk is slow or pauses, but keeps up with the log
	StoreStalled      StoreState = "stalled"        // the data disk hangs, rejects writes, or is far behind the log
	StoreShortOfSpace StoreState = "short_of_space" // the data disk has too little free space for new data
	StoreDamaged      StoreState = "damaged"        // a file cannot be read or decoded
)

// A Condition is the verdict on a store, with its cause.
type Condition struct {
	// State is the most urgent state that applies.
	State StoreState `json:"state"`
	// Disk is the path of the store or of its side disk, whichever is at fault. Reason is a clause about the store's server,
	// such as "its data disk hangs". Both are empty if the store is working.
	Disk   string `json:"disk,omitempty"`
	Reason string `json:"reason,omitempty"`
	// WaitNS is how long the slowest operation in progress on a stalled store has been waiting.
	WaitNS int64 `json:"wait_ns,omitempty"`
	// Blocked means that no side disk bridges the fault, so the server cannot store or apply entries.
	Blocked bool `json:"blocked,omitempty"`
	// Full means that the server would refuse new data as the leader. It is also set if a stall takes precedence in State.
	Full bool `json:"full,omitempty"`
	// SnapshotError is the error with which the data disk has recently rejected a raft snapshot.
	SnapshotError string `json:"snapshot_error,omitempty"`
}

// A Departure is another server that reported a faulty store, and has not responded since. An engine that exits because of
// its disk cannot report that itself.
type Departure struct {
	Node      string    `json:"node"`
	Partition string    `json:"partition"`
	At        time.Time `json:"at"` // of its last report
	Condition Condition `json:"condition"`
}
