// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Snapshots are Consul's raft_snapshot_threshold, raft_snapshot_interval and
// raft_trailing_logs. Zero is the engine's default.
type Snapshots struct {
	Threshold uint64        `json:",omitempty"` // entries
	Interval  time.Duration `json:",omitempty"`
	Trailing  uint64        `json:",omitempty"` // entries
}

// minSnapshotInterval is the shortest snapshot interval that raft accepts.
const minSnapshotInterval = 5 * time.Millisecond

func (f *File) snapshots() (Snapshots, error) {
	refuse := func(key string, value any, next string) (Snapshots, error) {
		return Snapshots{}, &agentapi.Error{What: "the configuration is refused", Why: fmt.Sprintf("%s = %v", key, value), Next: next, Field: key}
	}
	if f.RaftSnapshotThreshold < 0 {
		return refuse("raft_snapshot_threshold", f.RaftSnapshotThreshold, "Specify a number of log entries, such as 16384, or omit it.")
	}
	if f.RaftTrailingLogs < 0 {
		return refuse("raft_trailing_logs", f.RaftTrailingLogs, "Specify a number of log entries, such as 10240, or omit it.")
	}
	s := Snapshots{Threshold: uint64(f.RaftSnapshotThreshold), Trailing: uint64(f.RaftTrailingLogs)}
	if f.RaftSnapshotInterval != "" {
		d, err := time.ParseDuration(f.RaftSnapshotInterval)
		if err != nil || d < minSnapshotInterval {
			return refuse("raft_snapshot_interval", f.RaftSnapshotInterval, "Specify a duration, such as 30s, or omit it.")
		}
		s.Interval = d
	}
	return s, nil
}
