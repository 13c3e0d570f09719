// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

// A Handle refers to a raft instance that may not have started yet. Its methods read memory only, and return zero
// values until the instance is stored.
type Handle struct {
	atomic.Pointer[raft.Raft]
	// Locate, if set, returns the current address of a server, or the empty string if only the recorded one is known. It must
	// be set before raft starts.
	Locate    func(id string) string
	reloading sync.Mutex
}

// Reload changes raft's reloadable configuration, without losing a concurrent change. Raft must have started.
func (h *Handle) Reload(change func(*raft.ReloadableConfig)) error {
	h.reloading.Lock()
	defer h.reloading.Unlock()
	c := h.Load().ReloadableConfig()
	change(&c)
	return h.Load().ReloadConfig(c)
}

// Servers returns the servers of the latest configuration, each at its current address.
func (h *Handle) Servers() []raft.Server {
	servers := slices.Clone(h.Recorded())
	if h.Locate == nil {
		return servers
	}
	for i := range servers {
		s := &servers[i]
		s.Address = cmp.Or(raft.ServerAddress(h.Locate(string(s.ID))), s.Address)
	}
	return servers
}

// Recorded is Servers with the addresses in raft's configuration, at which the servers joined. They may have moved since, so
// these addresses serve only to change that configuration. Callers must not modify the result.
func (h *Handle) Recorded() []raft.Server {
	r := h.Load()
	if r == nil {
		return nil
	}
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

// Following returns the current term and the leader that raft follows.
func (h *Handle) Following() (term uint64, leader raft.ServerID) {
	r := h.Load()
	if r == nil {
		return 0, ""
	}
	term = r.CurrentTerm()
	_, leader = r.LeaderWithID()
	return term, leader
}

// Applied returns raft's applied index.
func (h *Handle) Applied() uint64 {
	if r := h.Load(); r != nil {
		return r.AppliedIndex()
	}
	return 0
}

func (h *Handle) lastIndex() uint64 {
	if r := h.Load(); r != nil {
		return r.LastIndex()
	}
	return 0
}

func (h *Handle) commitIndex() uint64 {
	if r := h.Load(); r != nil {
		return r.CommitIndex()
	}
	return 0
}

// LastPosition returns the end of the log, or of the snapshot if that is newer.
func (h *Handle) LastPosition() lineage.Position {
	r := h.Load()
	if r == nil {
		return position{}
	}
	stats := r.Stats()
	end, snapshot := positionOf(stats, "log"), positionOf(stats, "snapshot")
	if end.Before(snapshot) {
		return snapshot
	}
	return end
}

// lastEntry returns the position that raft compares in an election. Raft must have started.
func (h *Handle) lastEntry() lineage.Position {
	stats := h.Load().Stats()
	end, snapshot := positionOf(stats, "log"), positionOf(stats, "snapshot")
	if end.Index < snapshot.Index {
		return snapshot
	}
	return end
}

// isFollower reports whether raft runs as a follower.
func (h *Handle) isFollower() bool {
	r := h.Load()
	return r != nil && r.State() == raft.Follower
}

// campaigns reports whether raft is a candidate in a term, or is storing that term as one.
func (h *Handle) campaigns(term uint64) bool {
	r := h.Load()
	return r != nil && r.State() == raft.Candidate && r.CurrentTerm() <= term
}

// SnapshotPosition returns the end of the latest snapshot. Raft must have started.
func (h *Handle) SnapshotPosition() lineage.Position { return positionOf(h.Load().Stats(), "snapshot") }

func positionOf(stats map[string]string, what string) position {
	index, _ := strconv.ParseUint(stats["last_"+what+"_index"], 10, 64)
	term, _ := strconv.ParseUint(stats["last_"+what+"_term"], 10, 64)
	return position{Term: term, Index: index}
}

// addressOf returns the address by which raft knows a server, or the empty string. The transport keeps its connections under
// that address, and dials the current one.
func (h *Handle) addressOf(id raft.ServerID) raft.ServerAddress {
	for _, s := range h.Recorded() {
		if s.ID == id {
			return s.Address
		}
	}
	return ""
}

// replicates reports whether this server leads a term and has a follower in its configuration.
func (h *Handle) replicates(id raft.ServerID, term uint64) bool {
	r := h.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && h.addressOf(id) != ""
}
