// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"slices"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// runningSpec returns the agent's spec with the values that the engine runs with. Where that spec itself differs from
// want, its value is kept: that is the drift which an apply has to repair, and restart_required has the engine's value.
func runningSpec(st agentapi.Status, want *agentapi.Spec) *agentapi.Spec {
	running := *st.Spec
	var drifted []agentapi.Change
	if want != nil {
		drifted = agentapi.Diff(st.Spec, want)
	}
	for _, c := range st.Engine.RestartRequired {
		if !slices.ContainsFunc(drifted, func(d agentapi.Change) bool { return d.Attribute == c.Attribute }) {
			setRunning(&running, c.Attribute, c.From)
		}
	}
	for _, o := range st.Engine.Overridden {
		setRunning(&running, o.Attribute, o.Actual)
	}
	return &running
}

// setRunning sets an attribute of s, if effective has a field for it.
func setRunning(s *agentapi.Spec, attribute, value string) {
	switch log := &s.RaftLogStore; attribute {
	case "wal_failover.mode":
		s.WALFailover.Mode = value
	case "raft_logstore.backend":
		log.Backend = value
	case "raft_logstore.disable_log_cache":
		log.DisableLogCache = value == "true"
	case "raft_logstore.verification.enabled":
		log.Verification.Enabled = value == "true"
	case "raft_logstore.verification.interval":
		log.Verification.Interval = value
	case "raft_logstore.boltdb.no_freelist_sync":
		log.BoltDB.NoFreelistSync = value == "true"
	case "raft_logstore.wal.segment_size_mb":
		log.WAL.SegmentSizeMB, _ = strconv.Atoi(value) // the engine formatted a number
	}
}
