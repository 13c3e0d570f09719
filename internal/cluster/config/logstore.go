// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import "github.com/holdfastdb/terraform-provider-holdfast/engine/options"

// LogStore holds a node's overrides of the cluster's raft_logstore. Nil fields are inherited.
type LogStore struct {
	Backend         *string       `tfsdk:"backend"`
	DisableLogCache *bool         `tfsdk:"disable_log_cache"`
	Verification    *Verification `tfsdk:"verification"`
	BoltDB          *BoltDB       `tfsdk:"boltdb"`
	WAL             *WAL          `tfsdk:"wal"`
}

// The parts of a node's LogStore.
type (
	Verification struct {
		Enabled  *bool   `tfsdk:"enabled"`
		Interval *string `tfsdk:"interval"`
	}
	BoltDB struct {
		NoFreelistSync *bool `tfsdk:"no_freelist_sync"`
	}
	WAL struct {
		SegmentSizeMB *int64 `tfsdk:"segment_size_mb"`
	}
)

// Over returns s, the cluster's log store settings, with the node's overrides applied.
func (o *LogStore) Over(s options.RaftLogStore) options.RaftLogStore {
	if o == nil {
		return s
	}
	set(&s.Backend, o.Backend)
	set(&s.DisableLogCache, o.DisableLogCache)
	if v := o.Verification; v != nil {
		set(&s.Verification.Enabled, v.Enabled)
		set(&s.Verification.Interval, v.Interval)
	}
	if b := o.BoltDB; b != nil {
		set(&s.BoltDB.NoFreelistSync, b.NoFreelistSync)
	}
	if w := o.WAL; w != nil && w.SegmentSizeMB != nil {
		s.WAL.SegmentSizeMB = int(*w.SegmentSizeMB)
	}
	return s
}

func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

// LogStoreOf is the inverse of [LogStore.Over]. It returns the overrides that turn base into s, or nil if the two are
// equal.
func LogStoreOf(s, base options.RaftLogStore) *LogStore {
	o := LogStore{
		Backend:         nilIfEqual(s.Backend, base.Backend),
		DisableLogCache: nilIfEqual(s.DisableLogCache, base.DisableLogCache),
	}
	if s.Verification != base.Verification {
		o.Verification = &Verification{
			Enabled:  nilIfEqual(s.Verification.Enabled, base.Verification.Enabled),
			Interval: nilIfEqual(s.Verification.Interval, base.Verification.Interval),
		}
	}
	if s.BoltDB != base.BoltDB {
		o.BoltDB = &BoltDB{NoFreelistSync: &s.BoltDB.NoFreelistSync}
	}
	if s.WAL != base.WAL {
		size := int64(s.WAL.SegmentSizeMB)
		o.WAL = &WAL{SegmentSizeMB: &size}
	}
	if o == (LogStore{}) {
		return nil
	}
	return &o
}
