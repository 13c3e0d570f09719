// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// The operator and the judge read raft's state from the memory of the engines, where no fault hides it.

// configuration is the server's latest raft configuration, or nil unless raft is running.
func (s *machine) configuration(partition string) []api.RaftServer {
	n := s.running()
	if n == nil {
		return nil
	}
	c, _ := n.RaftConfiguration(partition) // empty after an error
	for i := range c.Servers {
		c.Servers[i].LastIndex, c.Servers[i].Leader = 0, false
	}
	return c.Servers
}

// raft returns nil unless raft is running.
func (s *machine) raft(partition string) *raft.Raft {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.now.program == nil {
		return nil
	}
	found, _ := s.mu.now.rafts.Load(partition)
	r, _ := found.(*raft.Raft)
	return r
}

// idOf is the ID that a member has in this server's configuration, or empty.
func (s *machine) idOf(partition string, member *machine) string {
	for _, m := range s.configuration(partition) {
		if m.Node == member.name {
			return m.ID
		}
	}
	return ""
}

// lastEntry is the term and the index at which the server's log ends.
func (s *machine) lastEntry(partition string) []uint64 {
	r := s.raft(partition)
	if r == nil {
		return nil
	}
	return lastEntryOf(r)
}

func lastEntryOf(r *raft.Raft) []uint64 {
	stats := r.Stats()
	stat := func(name string) uint64 {
		n, _ := strconv.ParseUint(stats[name], 10, 64) // raft has formatted it
		return n
	}
	return []uint64{max(stat("last_log_term"), stat("last_snapshot_term")), r.LastIndex()}
}

// leader is the member that leads the highest term, or nil.
func (w *world) leader(partition string) (leader *machine) {
	var term uint64
	for _, s := range w.members() {
		if r := s.raft(partition); r != nil && !s.abandoned.Load() && r.State() == raft.Leader && r.CurrentTerm() > term {
			leader, term = s, r.CurrentTerm()
		}
	}
	return leader
}

// voters returns the voters of the default partition according to its leader, or nil if the partition has no leader.
func (w *world) voters() (voters []*machine) {
	if leader := w.leader("default"); leader != nil {
		for _, m := range leader.configuration("default") {
			if m.Voter {
				voters = append(voters, w.byName[m.Node])
			}
		}
	}
	return voters
}
