// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// raft is the cluster's one group, with the membership rules of docs/design/engine.md. Elections and replication take no
// time, so any moment without a leader is a lost quorum. Every step with a leader acknowledges a write.
type raft struct {
	members      []*member
	leader       *machine
	term, commit uint64
	settings     map[string]string
	lost         string // why acknowledged writes no longer exist
}

// A member is an entry of the raft configuration.
type member struct {
	*disk
	voter bool
	// heard and unheard are when the leader last reached it, and last did not.
	heard, unheard time.Time
}

func (r *raft) memberOf(m *machine) *member {
	for _, s := range r.members {
		if m != nil && s.disk == m.disk() {
			return s
		}
	}
	return nil
}

// entry returns what the engine's configuration says about a server.
func (m *machine) entry(node string) agentapi.Server {
	for _, s := range m.engine.loaded.Servers {
		if s.Name == node {
			return s
		}
	}
	return agentapi.Server{}
}

func (m *machine) wantsVote() bool { return m.entry(m.node).Voter }

// connected reports whether the engines of two machines can talk to each other. Either may be nil.
func connected(a, b *machine) bool {
	if a == nil || b == nil || !a.serves() || !b.serves() {
		return false
	}
	accepts := func(to, from *machine) bool {
		known := from.disk() == nil || to.lists(from.node)
		return known && !to.disconnected && to.trusts(from) && to.admits(prefix+from.node, to.engine.started.Ports.Server)
	}
	return a == b || (accepts(a, b) && accepts(b, a))
}

func (m *machine) hasLeader() bool {
	if m.disk() != nil {
		return connected(m, m.w.raft.leader)
	}
	return m.serves() && slices.ContainsFunc(m.engine.loaded.Servers, func(s agentapi.Server) bool {
		server := m.w.machines[s.Name]
		return connected(m, server) && server.serverAddress() == s.Address && server.hasLeader()
	})
}

// abandoned reports whether m is a running client node that lists none of the current servers.
func (m *machine) abandoned() bool {
	return m.serves() && m.disk() == nil && !slices.ContainsFunc(m.w.raft.members, func(s *member) bool { return m.lists(s.node) })
}

func (m *machine) lists(server string) bool { return m.entry(server).Name != "" }

func (m *machine) reaches(s *member) bool {
	return m.w.disks[s.node] == s.disk && connected(m, m.w.machines[s.node])
}

// hasMajority reports whether m reaches a majority of the voters other than without, which may be nil.
func (m *machine) hasMajority(without *member) bool {
	balance := 0
	for _, s := range m.w.raft.members {
		switch {
		case !s.voter || s == without:
		case m.reaches(s):
			balance++
		default:
			balance--
		}
	}
	return balance > 0
}

func (w *World) stepRaft() {
	r := &w.raft
	w.bootstrap()
	w.elect()
	if r.leader == nil {
		return
	}
	for _, m := range w.sorted() {
		joins := m.disk() != nil && m.hasLeader() && r.memberOf(m) == nil
		if joins && r.leader.lists(m.node) {
			r.members = slices.DeleteFunc(r.members, func(lost *member) bool { return lost.node == m.node })
			r.members = append(r.members, &member{disk: m.disk(), unheard: time.Now()})
			w.log("%s joins", m.node)
		}
	}
	r.commit++
	for _, s := range r.members {
		w.replicate(s)
	}
	for _, s := range r.members {
		if r.leader != nil && w.mayVote(s) != s.voter {
			s.voter = !s.voter
			w.log("%s: voter = %t", s.node, s.voter)
			w.elect()
		}
	}
}

// bootstrap starts a new log if all the servers that an engine lists are empty.
func (w *World) bootstrap() {
	r := &w.raft
	for _, m := range w.sorted() {
		prevents := func(s agentapi.Server) bool { return !connected(m, w.machines[s.Name]) || w.disks[s.Name].index > 0 }
		if !m.serves() || m.disk() == nil || m.disk().index > 0 || slices.ContainsFunc(m.engine.loaded.Servers, prevents) {
			continue
		}
		if r.commit > 0 {
			r.lost = m.node + " has bootstrapped an empty cluster"
			w.log("%s", r.lost)
		}
		r.commit++
		r.members = nil
		for _, s := range m.engine.loaded.Servers {
			w.disks[s.Name].index = r.commit
			r.members = append(r.members, &member{disk: w.disks[s.Name], voter: s.Voter})
		}
	}
}

func (w *World) elect() {
	r := &w.raft
	mayLead := func(m *machine) bool {
		self := r.memberOf(m)
		return self != nil && self.voter && self.index == r.commit && m.hasMajority(nil)
	}
	if mayLead(r.leader) {
		return
	}
	candidates := slices.DeleteFunc(w.sorted(), func(m *machine) bool { return !mayLead(m) })
	switch {
	case len(candidates) > 0:
		r.term++
		r.leader = candidates[r.term%uint64(len(candidates))]
		w.log("%s leads", r.leader.node)
	case r.leader != nil:
		r.leader = nil
		w.log("NO QUORUM: %s", w.describeVoters())
		w.outcome.Outage = cmp.Or(w.outcome.Outage, w.describeVoters())
	}
}

func (w *World) replicate(s *member) {
	if !w.raft.leader.reaches(s) {
		s.unheard = time.Now()
		return
	}
	s.index = w.raft.commit
	s.heard = time.Now()
	w.machines[s.node].engine.contact = s.heard
}

// mayVote is the decision of autopilot.
func (w *World) mayVote(s *member) bool {
	leader := w.raft.leader
	switch {
	case !leader.reaches(s):
		return s.voter && (time.Since(s.heard) < demotionTime || len(w.raft.voters()) <= 3)
	case w.machines[s.node].wantsVote():
		return s.voter || time.Since(s.unheard) >= promotionTime
	}
	return s.voter && !leader.hasMajority(s)
}

func (r *raft) voters() []*member {
	return slices.DeleteFunc(slices.Clone(r.members), func(s *member) bool { return !s.voter })
}

// transferLeader reports whether the leader accepts an operator's request to hand over to a server.
func (w *World) transferLeader(id string) bool {
	r := &w.raft
	for _, s := range r.voters() {
		if s.id == id && r.leader.reaches(s) {
			r.term++
			r.leader = w.machines[s.node]
			w.log("%s leads", s.node)
			return true
		}
	}
	return false
}

// removeMember reports whether the leader accepts an operator's request to remove a server.
func (w *World) removeMember(id string) bool {
	r := &w.raft
	i := slices.IndexFunc(r.members, func(s *member) bool { return s.id == id })
	if i < 0 {
		return true
	}
	s := r.members[i]
	if s == r.memberOf(r.leader) || !r.leader.hasMajority(s) {
		return false
	}
	w.disrupted(s.node, edits.Removed)
	r.members = slices.Delete(r.members, i, i+1)
	s.removed = true
	if m := w.machines[s.node]; m != nil {
		m.engine = nil
	}
	for _, m := range w.sorted() {
		if _, stays := w.terraform.config.Nodes[m.node]; stays && m.abandoned() {
			w.outcome.Outage = cmp.Or(w.outcome.Outage, "client node "+m.node+" lists none of the servers")
		}
	}
	return true
}

func (w *World) describeVoters() string {
	var all []string
	for _, s := range w.raft.voters() {
		state := "runs"
		switch m := w.machines[s.node]; {
		case w.disks[s.node] != s.disk:
			state = "has lost its data"
		case m == nil || !m.up():
			state = "has no running machine"
		case !m.serves():
			state = "has no running engine"
		case m.disconnected:
			state = "is disconnected by a step"
		case !m.admits(prefix+m.node, m.spec.Ports.Server):
			state = "is outside the firewall rules"
		}
		all = append(all, fmt.Sprintf("%s %s", s.node, state))
	}
	return strings.Join(all, ", ")
}
