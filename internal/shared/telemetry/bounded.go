// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"maps"
	"time"
)

// The engine's own metrics have fixed names and labels. Two libraries would add series for as long as a process runs: serf for
// each name of an event or query, and raft for each ID that a server ever had.

// peerLifetime is how long the series of a server are kept at least after their last measurement.
const peerLifetime = time.Hour

// namedByClient reports whether a counter has the name of an event or query in its own. Serf also counts their totals.
func namedByClient(key []string) bool {
	return len(key) > 2 && key[0] == "serf" && (key[1] == "events" || key[1] == "queries")
}

// peer returns the ID of the server that raft measures with a series, or the empty string.
func (s *Series) peer() string {
	for _, l := range s.labels {
		if l.Name == perPeer[0] {
			return l.Value
		}
	}
	return ""
}

// dropFormerPeersLocked deletes the series of the servers that are no longer measured. Raft looks a series up for each
// measurement, so it is created again if its server returns.
func (s *Sink) dropFormerPeersLocked() {
	current := map[string]bool{"": true}
	for _, m := range s.series {
		m.mu.Lock()
		if time.Since(m.mu.measured) < peerLifetime {
			current[m.peer()] = true
		}
		m.mu.Unlock()
	}
	maps.DeleteFunc(s.series, func(_ string, m *Series) bool { return !current[m.peer()] })
}
