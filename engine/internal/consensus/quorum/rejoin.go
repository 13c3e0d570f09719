// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"maps"
	"slices"
)

// MayRejoin decides whether the server with an ID may give up its corrupt log and join again. voters are the nodes that are
// meant to vote. It returns the reason for a refusal, or the change that must be committed first, if any.
//
// The other voters must be a healthy majority of the current configuration, so that they have every committed entry. The
// server then loses its vote, which is a durable record of the permission. No other server gets permission while a node
// that is meant to vote is regaining its vote.
func MayRejoin(v *Membership, id string, voters []string, r Rules) (c Change, why string) {
	i := slices.IndexFunc(v.Servers, func(s Server) bool { return s.ID == id })
	if i < 0 {
		return Change{}, fmt.Sprintf("server %s is not a member of the cluster", id)
	}
	damaged := v.Servers[i]
	without := Membership{Self: v.Self, Health: map[string]Health{}}
	maps.Copy(without.Health, v.Health)
	if without.Health[id] = (Health{Unheard: true}); id == v.Self {
		without.Self = ""
	}
	if !without.majority(v.Servers, r) {
		return Change{}, "the other servers are not a healthy majority"
	}
	for _, node := range voters {
		if node != damaged.Node && v.regainsVote(node, r) {
			return Change{}, fmt.Sprintf("node %s is rejoining the cluster, and only one server does so at a time", node)
		}
	}
	if !damaged.Voter {
		return Change{}, ""
	}
	damaged.Voter = false
	return Change{Kind: Demote, Server: damaged}, ""
}

// regainsVote reports whether a node has no vote, and has asked for one or was heard from recently.
func (v *Membership) regainsVote(node string, r Rules) bool {
	i := slices.IndexFunc(v.Servers, func(s Server) bool { return s.Node == node })
	if i >= 0 && v.Servers[i].Voter {
		return false
	}
	return i >= 0 && v.Health[v.Servers[i].ID].Silent < r.ReplaceAfter ||
		slices.ContainsFunc(v.Requests, func(s Server) bool { return s.Node == node })
}
