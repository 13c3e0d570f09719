// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lineage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// A recovery replaces a partition's membership without a quorum:
//
//  1. An operator lists the survivors in peers.json on at least one of them.
//  2. All listed servers suspend raft traffic, so that their logs stop changing.
//  3. The one with the most complete log, the source, records a new lineage and appends the new membership to its log
//     in a term higher than any survivor's.
//  4. The others adopt the lineage and elect the source, which replicates the membership like any other entry.
//
// Waiting for every listed server means that no committed entry that a survivor holds is lost, and that no survivor's
// state machine has to go back.

// A Position is the end of a log.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Before reports whether a log that ends at a is less complete than one that ends at b, by raft's election rule.
func (a Position) Before(b Position) bool {
	return a.Term < b.Term || a.Term == b.Term && a.Index < b.Index
}

func (a Position) String() string { return fmt.Sprintf("%d of term %d", a.Index, a.Term) }

// Servers is a raft membership.
type Servers []raft.Server

// Has reports whether id is a member.
func (s Servers) Has(id raft.ServerID) bool {
	return slices.ContainsFunc(s, func(m raft.Server) bool { return m.ID == id })
}

// SameMembers reports whether both have the same server IDs.
func (s Servers) SameMembers(other Servers) bool {
	return len(s) == len(other) && !slices.ContainsFunc(s, func(m raft.Server) bool { return !other.Has(m.ID) })
}

// A Recovery is the outcome of step 3.
type Recovery struct {
	Source  raft.ServerID `json:"source"`
	Base    Position      `json:"base"` // the end of the source's log before the membership entry
	Term    uint64        `json:"term"` // of that entry; only a server that holds it may be elected
	Servers Servers       `json:"servers"`
}

// A Peer is what a server with a log reports about itself.
type Peer struct {
	ID        raft.ServerID `json:"-"`
	Record    Record        `json:"record,omitzero"`
	Last      Position      `json:"last,omitzero"`
	Term      uint64        `json:"term,omitempty"`
	Leads     bool          `json:"leads,omitempty"`
	SoleVoter bool          `json:"sole_voter,omitempty"` // it elects itself even while suspended
	Suspended bool          `json:"suspended,omitempty"`
	Request   Servers       `json:"request,omitempty"` // its own peers.json
}

// An Action is a server's next step in a recovery.
type Action int

// The actions.
const (
	Wait    Action = iota
	Cancel         // a recovery is unnecessary, or could split the cluster
	Recover        // this server is the source
)

// A Step is an Action with its details.
type Step struct {
	Action   Action
	Reason   string   // for Wait and Cancel
	Recovery Recovery // for Recover
}

// Next decides the next step of self in a recovery to the servers in request. peers are the other servers that responded.
func Next(request Servers, self Peer, peers []Peer) Step {
	ready := map[raft.ServerID]bool{}
	source, term := self, self.Term
	conflict := ""
	for _, p := range append([]Peer{self}, peers...) {
		switch {
		case self.Record.ID.Compare(p.Record.ID) != Same:
			continue
		case !request.Has(p.ID):
			return Step{Action: Cancel, Reason: fmt.Sprintf("server %s responds, and is not listed", p.ID)}
		case p.Leads:
			return Step{Action: Cancel, Reason: fmt.Sprintf("server %s is the leader", p.ID)}
		case p.SoleVoter && len(request) > 1:
			return Step{Action: Cancel, Reason: fmt.Sprintf("server %s is the only voter, so there is a quorum", p.ID)}
		case p.Request != nil && !request.SameMembers(p.Request):
			conflict = fmt.Sprintf("the peers.json of server %s lists different servers: use the same list on both, and restart them", p.ID)
		}
		ready[p.ID], term = p.Suspended, max(term, p.Term)
		if source.Last.Before(p.Last) || source.Last == p.Last && p.ID < source.ID {
			source = p
		}
	}
	var missing []string
	for _, s := range request {
		if !ready[s.ID] {
			missing = append(missing, string(s.ID))
		}
	}
	switch {
	case conflict != "":
		return Step{Reason: conflict}
	case len(missing) > 0:
		return Step{Reason: fmt.Sprintf("waiting for %s: every listed server must run this version of Holdfast and not be quarantined. To omit one, stop it and run holdfast operator recover again", strings.Join(missing, ", "))}
	case source.ID != self.ID:
		return Step{Reason: fmt.Sprintf("waiting for %s, which has the most complete log", source.ID)}
	}
	servers := slices.Clone(request)
	for i := range servers {
		if servers[i].ID == self.ID {
			servers[i].Suffrage = raft.Voter // the source must be a voter, because no other server can be elected first
		}
	}
	return Step{Action: Recover, Recovery: Recovery{Source: self.ID, Base: self.Last, Term: term + 1, Servers: servers}}
}

// After returns the record of a new lineage that a recovery creates from r.
func (r Record) After(recovery Recovery) Record {
	return Record{ID: ID{Founders: r.ID.Founders, Recoveries: append(slices.Clone(r.ID.Recoveries), NewNonce())}, Recovery: recovery}
}

// Admits reports whether a server of an earlier lineage may move to r with its log. Exactly one recovery must separate
// the two lineages, that recovery must list the server as a survivor, and the server must not have received entries from
// the abandoned servers since.
func (r Record) Admits(p Peer) bool {
	return p.Record.ID.Compare(r.ID) == Newer && len(r.ID.Recoveries) == len(p.Record.ID.Recoveries)+1 &&
		r.Recovery.Servers.Has(p.ID) && !r.Recovery.Base.Before(p.Last)
}
