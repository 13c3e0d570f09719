// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// LogStore is an earlier form of options.RaftLogStore.
//
// Deprecated: use options.RaftLogStore. New options are added only there.
type LogStore struct {
	Backend         string // wal | boltdb
	DisableLogCache bool
	SegmentSizeMB   int  // wal
	NoFreelistSync  bool // boltdb
	Verification    Verification
}

// Verification is an earlier form of options.Verification.
//
// Deprecated: use options.Verification.
type Verification struct {
	Enabled  bool
	Interval time.Duration // between a leader's checkpoints; 1 min
}

func (l LogStore) options() options.RaftLogStore {
	o := options.RaftLogStore{
		Backend: l.Backend, DisableLogCache: l.DisableLogCache,
		Verification: options.Verification{Enabled: l.Verification.Enabled},
		BoltDB:       options.BoltDB{NoFreelistSync: l.NoFreelistSync},
		WAL:          options.WAL{SegmentSizeMB: l.SegmentSizeMB},
	}
	if l.Verification.Interval != 0 {
		o.Verification.Interval = l.Verification.Interval.String()
	}
	return o
}
