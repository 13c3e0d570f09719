// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import "time"

// Consistency is the consistency mode of a read.
type Consistency int

// The consistency modes, as in Consul.
const (
	// Default reads are served by the leader under its lease.
	Default Consistency = iota
	// Consistent reads are served by the leader after a majority has confirmed it.
	Consistent
	// Stale reads are served from the local state of any server.
	Stale
)

// Meta holds the values of the X-Consul headers of a read.
type Meta struct {
	Index       uint64 // the index of the partition that the response reflects
	KnownLeader bool
	LastContact time.Duration // 0 if the leader served the read
}

// LeaderMeta returns the Meta of a read that the leader served.
func LeaderMeta(index uint64) Meta { return Meta{Index: index, KnownLeader: true} }
