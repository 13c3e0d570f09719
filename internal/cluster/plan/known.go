// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Known is what is known of a node from when it was last observed, as far as a plan
// depends on it. The zero value is a node that was never seen.
type Known struct {
	// Running: its engine's process was there.
	Running bool
	// Backend is that of the log on its disks; "boltdb, wal" where stores differ.
	Backend string
	// Stalled are the stores whose data disk hangs or fails. It is empty if that is unknown.
	Stalled []string
	// Stores and SideDisk are its directories. A node with stores holds data.
	Stores   []platform.Directory
	SideDisk *platform.Directory
}

// HoldsData tells whether the node was ever made.
func (k Known) HoldsData() bool { return len(k.Stores) > 0 }

// Observed is what an agent's answer says.
func Observed(st agentapi.Status) Known {
	k := Known{Running: EngineIsThere(st.Engine.State), Backend: BackendOnDisk(st)}
	for _, s := range st.Stores {
		k.Stores = append(k.Stores, platform.Directory{Path: s.Path, Device: s.Device})
	}
	if s := st.Side; s != nil {
		k.SideDisk = &platform.Directory{Path: s.Path, Device: s.Device}
	}
	return k
}

// EngineIsThere tells the states of an engine whose process is there.
func EngineIsThere(state string) bool {
	switch state {
	case agentapi.EngineRunning, agentapi.EngineStarting, agentapi.EngineHeld, observe.EngineUnresponsive:
		return true
	}
	return false
}

// BackendOnDisk is the backend of the stores' logs as the agent finds them, or as
// the engine says; "boltdb, wal" where they differ.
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

// Changes are the lines that show changes of attributes.
func Changes(all []agentapi.Change) []string {
	lines := []string{}
	for _, c := range all {
		if c.From == agentapi.Hidden && c.To == agentapi.Hidden {
			lines = append(lines, c.Attribute+" differs")
			continue
		}
		lines = append(lines, c.Attribute+": "+shown(c.From)+" → "+shown(c.To))
	}
	return lines
}

// shown is a value as a line has room for it: of a text, such as a file's content, its
// digest.
func shown(v string) string {
	const room = 80
	switch {
	case v == "":
		return "(nothing)"
	case len(v) > room || strings.ContainsAny(v, "\r\n"):
		return fmt.Sprintf("(%d bytes, sha256 %.6x…)", len(v), sha256.Sum256([]byte(v)))
	}
	return v
}
