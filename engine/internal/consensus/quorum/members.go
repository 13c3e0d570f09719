// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"slices"
	"time"
)

// A Server is one of a partition's configuration, or one that asks to be in it. Its address
// is where it was when it came in.
type Server struct {
	ID      string // of its store
	Node    string
	Address string
	Voter   bool // it votes, or is to
	// Leaves: it wants to have no vote because it goes, and comes back. Only of one that asks.
	Leaves bool
}

// Health is what the leader knows of another server.
type Health struct {
	// Unheard means that the server has not responded to this leader yet. Silent then counts from the election.
	Unheard bool
	Silent  time.Duration // since its newest answer
	Behind  uint64        // entries that it lacks
	Well    time.Duration // for how long it has not been far behind
}

// A View is what the leader of a partition knows.
type View struct {
	Self    string   // its own ID
	Servers []Server // the configuration
	Health  map[string]Health
	// Asking are servers that ask for a place in the configuration, or for a vote.
	Asking []Server
}

// Rules bound what the leader does by itself.
type Rules struct {
	ReplaceAfter time.Duration // for how long a voter is silent before a blank one may take its place
	DemoteAfter  time.Duration // for how long a voter is silent before it loses its vote; 0: never
	Answering    time.Duration // a server that answered since counts as alive
	Near         uint64        // entries that a server may lack and be caught up
	Settle       time.Duration // for how long it is caught up before it votes
}

// A Kind is what a change does to the configuration.
type Kind int

// The kinds.
const (
	None   Kind = iota
	Remove      // Server
	Add         // Server, without a vote
	Vote        // Server gets its vote
	Demote      // Server loses its vote, and stays
)

// A Change is one step of a configuration.
type Change struct {
	Kind   Kind
	Server Server
}

// Next is the one change that is due, or, for each server that asks, why none is.
//
// A blank store in the place of a lost one is another server. The lost one goes
// first, since it can never answer for what it promised, and only when it has been
// silent for long and the others are a majority of what is left. The new one comes
// without a vote, and gets it when it has what the others have.
//
// A voter that has been silent for very long loses its vote where three others keep theirs: then the
// others survive one more loss. It stays in the configuration, remembers what it promised, and asks for its
// vote when it is back. Nobody is removed by the leader's own will.
//
// Invariant: a change leaves a majority of the new configuration's voters answering.
func Next(v *View, r Rules) (c Change, why map[string]string) {
	why = map[string]string{}
	for _, s := range v.Asking {
		c, reason := v.place(s, r)
		if c.Kind != None {
			return c, why
		}
		if reason != "" {
			why[s.ID] = reason
		}
	}
	return v.demote(r), why
}

// LeastVoters are left when the leader demotes by itself, or servers leave: two would survive no loss at all.
const LeastVoters = 3

// demote takes the vote of the server that has been silent the longest.
func (v *View) demote(r Rules) Change {
	voters := 0
	var silent Server
	for _, s := range v.Servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.ID != v.Self && v.Health[s.ID].Silent > v.Health[silent.ID].Silent {
			silent = s
		}
	}
	if r.DemoteAfter == 0 || voters <= LeastVoters || v.Health[silent.ID].Silent < r.DemoteAfter {
		return Change{}
	}
	c, _ := v.resign(silent, r)
	return c
}

// place is the next step of one server that asks.
func (v *View) place(s Server, r Rules) (Change, string) {
	if i := slices.IndexFunc(v.Servers, func(o Server) bool { return o.ID == s.ID }); i >= 0 {
		return v.promote(v.Servers[i], s, r)
	}
	for _, old := range v.Servers {
		if old.Node != s.Node {
			continue
		}
		if reason := v.keep(old, r); reason != "" {
			return Change{}, reason
		}
		return Change{Remove, old}, ""
	}
	s.Voter = false
	return Change{Add, s}, ""
}

// MayRemove is why somebody may not have the server of an ID removed now, empty where he may. He answers for
// what the server promised and the others lack: they are caught up, and a majority of what is left.
func MayRemove(v *View, id string, r Rules) string {
	i := slices.IndexFunc(v.Servers, func(s Server) bool { return s.ID == id })
	switch {
	case i < 0:
		return ""
	case id == v.Self:
		return fmt.Sprintf("server %s is the leader: stop it so that another one is elected", id)
	case !v.majority(slices.Delete(slices.Clone(v.Servers), i, i+1), r):
		return fmt.Sprintf("without server %s the responding servers would not form a quorum: bring another server back first", id)
	}
	return ""
}

// keep is why a server may not be removed for another one of its node.
func (v *View) keep(old Server, r Rules) string {
	h := v.Health[old.ID]
	switch {
	case old.ID == v.Self:
		return fmt.Sprintf("node %s is the cluster's leader: two machines have this name", old.Node)
	case !old.Voter:
		return ""
	case h.Silent < r.ReplaceAfter:
		return fmt.Sprintf("the previous server on this node, %s, responded %v ago: it is replaced once it has been unresponsive for %v",
			old.ID, h.Silent.Round(time.Second), r.ReplaceAfter)
	}
	rest := slices.DeleteFunc(slices.Clone(v.Servers), func(o Server) bool { return o.ID == old.ID })
	if !v.majority(rest, r) {
		return fmt.Sprintf("without server %s the responding servers would not form a quorum: bring another server back first", old.ID)
	}
	return ""
}

// promote is the next step of a server that is in the configuration as is, and
// asks to be there as wanted.
func (v *View) promote(is, wanted Server, r Rules) (Change, string) {
	switch {
	case is.Voter == wanted.Voter:
		return Change{}, ""
	case is.Voter && wanted.Leaves && v.voters() <= LeastVoters:
		return Change{}, fmt.Sprintf("the cluster has %d voters, and fewer than %d cannot tolerate a failure", v.voters(), LeastVoters)
	case is.Voter:
		return v.resign(is, r)
	}
	h := v.Health[is.ID]
	if h.Well < r.Settle {
		return Change{}, fmt.Sprintf("it lags by %d entries, and becomes a voter once it has been caught up for %v", h.Behind, r.Settle)
	}
	is.Voter = true
	next := slices.Clone(v.Servers)
	next[slices.IndexFunc(next, func(o Server) bool { return o.ID == is.ID })] = is
	if !v.majority(next, r) {
		return Change{}, "with it as a voter the responding servers would not form a quorum: bring another server back first"
	}
	return Change{Vote, is}, ""
}

func (v *View) voters() (n int) {
	for _, s := range v.Servers {
		if s.Voter {
			n++
		}
	}
	return n
}

// resign is the next step of a voter that is to have no vote.
func (v *View) resign(is Server, r Rules) (Change, string) {
	is.Voter = false
	next := slices.Clone(v.Servers)
	next[slices.IndexFunc(next, func(o Server) bool { return o.ID == is.ID })] = is
	if !v.majority(next, r) {
		return Change{}, "without its vote the responding servers would not form a quorum: bring another server back first"
	}
	return Change{Demote, is}, ""
}

// majority tells whether those that answer, and are not far behind, are a
// majority of a configuration's voters.
func (v *View) majority(servers []Server, r Rules) bool {
	voters, well := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if h := v.Health[s.ID]; s.ID == v.Self || !h.Unheard && h.Silent <= r.Answering && h.Behind <= r.Near {
			well++
		}
	}
	return 2*well > voters
}
