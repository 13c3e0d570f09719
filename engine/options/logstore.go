// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"fmt"
	"slices"
	"time"
)

// RaftLogStore is Consul's raft_logstore block, which configures how the log is stored.
type RaftLogStore struct {
	// Backend is one of Backends. An existing log keeps its backend until it is converted.
	Backend         string       `json:"backend" tfsdk:"backend"`
	DisableLogCache bool         `json:"disable_log_cache" tfsdk:"disable_log_cache"`
	Verification    Verification `json:"verification" tfsdk:"verification"`
	BoltDB          BoltDB       `json:"boltdb" tfsdk:"boltdb"`
	WAL             WAL          `json:"wal" tfsdk:"wal"`
}

// Verification is raft_logstore.verification. Enable it on all servers of a cluster, because a leader without it writes
// no checkpoints to compare with.
type Verification struct {
	Enabled bool `json:"enabled" tfsdk:"enabled"`
	// Interval is the time between a leader's checkpoints, a Go duration.
	Interval string `json:"interval" tfsdk:"interval"`
}

// BoltDB is raft_logstore.boltdb, the options of the boltdb backend.
type BoltDB struct {
	// NoFreelistSync omits the list of free pages from commits. The next start rebuilds it by reading the whole file.
	NoFreelistSync bool `json:"no_freelist_sync" tfsdk:"no_freelist_sync"`
}

// WAL is raft_logstore.wal, the options of the wal backend.
type WAL struct {
	// SegmentSizeMB is the length of new segments in MiB, up to MaxSegmentSizeMB.
	SegmentSizeMB int `json:"segment_size_mb" tfsdk:"segment_size_mb"`
}

// Backends are the values of RaftLogStore.Backend, the default first.
var Backends = []string{"wal", "boltdb"}

const (
	// DefaultInterval is the default of Verification.Interval.
	DefaultInterval = "60s"
	// DefaultSegmentSizeMB is the default of WAL.SegmentSizeMB.
	DefaultSegmentSizeMB = 64
	// MaxSegmentSizeMB is the largest WAL.SegmentSizeMB.
	MaxSegmentSizeMB = 1024
)

// WithDefaults returns l with defaults for its unset fields.
func (l RaftLogStore) WithDefaults() RaftLogStore {
	setDefault(&l.Backend, Backends[0])
	setDefault(&l.Verification.Interval, DefaultInterval)
	setDefault(&l.WAL.SegmentSizeMB, DefaultSegmentSizeMB)
	return l
}

// Validate returns an error for the first invalid option, or nil. Call WithDefaults first.
func (l RaftLogStore) Validate() *Error {
	if !slices.Contains(Backends, l.Backend) {
		return oneOf("raft_logstore.backend", l.Backend, Backends)
	}
	if l.Verification.Every() <= 0 {
		return refuse("raft_logstore.verification.interval", l.Verification.Interval, "not a positive duration", "Use a duration such as 60s or 5m.")
	}
	if size := l.WAL.SegmentSizeMB; size < 1 || size > MaxSegmentSizeMB {
		return refuse("raft_logstore.wal.segment_size_mb", size, fmt.Sprintf("outside 1 to %d", MaxSegmentSizeMB),
			fmt.Sprintf("Keep the default of %d unless measurements justify a change.", DefaultSegmentSizeMB))
	}
	return nil
}

// Every returns the parsed Interval, or 0 if it is invalid.
func (v Verification) Every() time.Duration {
	d, err := time.ParseDuration(v.Interval)
	if err != nil {
		return 0
	}
	return d
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// The modes of wal_failover, which determine what a log does while its disk hangs.
const (
	SideDisk    = "side-disk"    // write to the node's side disk
	AmongStores = "among-stores" // write to the disk of the node's next store
	Disabled    = "disabled"     // wait
)

// FailoverModes are the modes of wal_failover.
var FailoverModes = []string{SideDisk, AmongStores, Disabled}

// CheckFailover returns an error unless the wal_failover mode is valid for a node with the given number of stores, with
// or without a side disk.
func CheckFailover(mode string, stores int, sideDisk bool) *Error {
	const field = "wal_failover.mode"
	switch {
	case !slices.Contains(FailoverModes, mode):
		return oneOf(field, mode, FailoverModes)
	case mode == SideDisk && !sideDisk:
		return refuse(field, mode, "no side disk is configured", "Configure a side disk, or set the mode to disabled.")
	case mode == SideDisk && stores > 1:
		return refuse(field, mode, fmt.Sprintf("the node has %d stores, but a side disk requires exactly one", stores),
			"Use among-stores: each store's log fails over to the next store.")
	case mode == AmongStores && stores < 2:
		return refuse(field, mode, "the node has only one store", "Add a store, or use a side disk.")
	}
	return nil
}
