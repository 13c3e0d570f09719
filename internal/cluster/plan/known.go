// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
)

// Known is the part of a node's last observed state that a plan depends on. The zero value is a node that was never
// observed.
type Known struct {
	// Running is true if the engine's process existed.
	Running bool
	// Backend is the log backend on disk, or "boltdb, wal" if the stores differ.
	Backend string
	// Stalled are the stores whose data disk hangs or fails. It is empty if that is unknown.
	Stalled []string
	// Soaking is true if the server has yet to stay healthy after a restart. It is false if that is unknown.
	Soaking bool
	// HoldsData is true if the node's stores have been created.
	HoldsData bool
}

// Observed converts an agent's status to a Known.
func Observed(st agentapi.Status) Known {
	return Known{Running: EngineHasProcess(st.Engine.State), Backend: BackendOnDisk(st), HoldsData: len(st.Stores) > 0}
}

// EngineHasProcess reports whether an engine in the given state has a process.
func EngineHasProcess(state string) bool {
	switch state {
	case agentapi.EngineRunning, agentapi.EngineStarting, agentapi.EngineHeld, observe.EngineUnresponsive:
		return true
	}
	return false
}

// BackendOnDisk returns the log backend of a node's stores, or "boltdb, wal" if they differ. It prefers the backend
// that the agent found on disk to the one that the engine reports.
func BackendOnDisk(st agentapi.Status) string {
	var backends []string
	for _, s := range st.Stores {
		backends = append(backends, s.Backend)
	}
	if st.Engine.Stores != nil {
		for _, s := range st.Engine.Stores.Stores {
			if !slices.ContainsFunc(st.Stores, func(own agentapi.StoreStatus) bool { return own.Path == s.Path && own.Backend != "" }) {
				backends = append(backends, s.EffectiveBackend)
			}
		}
	}
	backends = slices.DeleteFunc(backends, func(b string) bool { return b == "" })
	slices.Sort(backends)
	return strings.Join(slices.Compact(backends), ", ")
}
