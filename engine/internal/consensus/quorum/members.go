// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// A Server is a member of a partition's raft configuration, or a server that requests to join it. Address is its
// address at the time that it joined.
type Server struct {
	ID      string // the server ID of its store
	Node    string
	Address string
	Voter   bool // it votes, or requests a vote
	// Leaves is set only in a request. It means that the server gives up its vote because it is stopping, and will
	// return.
	Leaves bool
}

// Health is what the leader knows of another server.
type Health struct {
	// Unheard means that the server has not responded to this leader yet. Silent then counts from the election.
	Unheard     bool
	Silent      time.Duration // time since its last response
	Behind      uint64        // entries that it lacks
	CaughtUpFor time.Duration // how long it has been caught up
	Address     string        // where it was last reached, if that is known; it may have moved since it joined
	Presence    Presence      // what gossip knows of its process
}

// A Presence is the state of a server's process, as opposed to that of its raft.
type Presence int

// The presences.
const (
	Running Presence = iota // it may be quarantined, or repair its log
	Failed                  // or unknown to gossip
	Left                    // it has announced its departure, or an operator has forced it to leave
)

// A Membership is what the leader of a partition knows.
type Membership struct {
	Self    string   // its own ID
	Servers []Server // the configuration
	Health  map[string]Health
	// Requests are the servers that request to join, or to gain or lose their vote.
	Requests []Server
	// Resigns means that the leader is to lose its own vote, and has found no successor.
	Resigns bool
	// Size is how many servers the cluster had before its recent changes, or 0 if that is unknown.
	Size int
}

// Rules are the thresholds for automatic membership changes.
type Rules struct {
	ReplaceAfter time.Duration // how long a voter must be unresponsive before an empty store at another address may replace it
	DemoteAfter  time.Duration // how long a voter must be unresponsive before it is demoted; 0 disables demotion
	Answering    time.Duration // a server that responded within this time counts as alive
	Near         uint64        // how many entries a server may lack and still count as caught up
	Settle       time.Duration // how long a server must be caught up before it is promoted

	// Interchangeable is set unless the configuration lists the servers by name. Each listed server is meant to vote, so none
	// replaces another, and none is removed automatically.
	Interchangeable bool
	// ForgetAfter is how long an interchangeable server must be unresponsive before it is removed without a replacement.
	ForgetAfter time.Duration
	// MinVoters, if it exceeds LeastVoters, is how many voters remain when absent ones are demoted or removed.
	MinVoters int
	// KeepDeparted prevents the removal of absent servers.
	KeepDeparted bool
}

// A Kind is what a change does to the configuration.
type Kind int

// The kinds.
const (
	None   Kind = iota
	Remove      // remove Server
	Add         // add Server as a non-voter
	Vote        // promote Server to a voter
	Demote      // demote Server to a non-voter
)

// A Change is a single-server change of the raft configuration.
type Change struct {
	Kind   Kind
	Server Server
	// Request is the request that caused the change, if any. It may have outlived its process, so the caller must verify
	// that this server responds at this address before it adds, promotes or removes one for it.
	Request Server
}

// Next returns the next configuration change, if one is due. why maps the ID of each waiting server to the reason.
//
// An empty store that replaces a lost one is a different server. The lost server is removed first, because it can never
// honor its votes and acknowledgements. That happens only if the responding servers are a majority of the remaining
// voters, and after it has been unresponsive for ReplaceAfter, because two machines may have the node's name. A new server
// that has the lost one's address is evidence that the latter is gone, so it only waits until that counts as not
// responding. The caller must verify the address. The new server is added as a non-voter, and promoted once it has caught up.
//
// A voter that has been unresponsive for DemoteAfter is demoted if at least three voters remain, so that they can
// survive one more failure. It stays in the configuration, keeps its state, and requests its vote when it returns.
//
// An interchangeable server is removed if it has left, if a new server has replaced it, or after ForgetAfter. It is added
// again if it returns. Until then a failed server stays a member, because it may only be rebooting.
//
// Invariant: after a change, a majority of the new configuration's voters is responding.
func Next(v *Membership, r Rules) (c Change, why map[string]string) {
	why = map[string]string{}
	removes := r.Interchangeable && !r.KeepDeparted
	if removes { // before the next promotion, which may make the number of voters odd again
		if c := v.removeReplaced(r); c.Kind != None {
			return c, why
		}
		if c := v.restoreTolerance(r); c.Kind != None {
			return c, why
		}
	}
	for _, s := range v.Requests {
		c, reason := v.place(s, r)
		if c.Kind != None {
			c.Request = s
			return c, why
		}
		if reason != "" {
			why[s.ID] = reason
		}
	}
	if c := v.demote(r); c.Kind != None || !removes {
		return c, why
	}
	return v.removeDeparted(r), why
}

// LeastVoters is the minimum number of voters after an automatic demotion or a leave. Two voters cannot tolerate any
// failure.
const LeastVoters = 3

// absent reports whether a server has been unresponsive for longer than wait, or has left and stopped.
func (v *Membership) absent(s Server, r Rules, wait time.Duration) bool {
	h := v.Health[s.ID]
	switch {
	case s.ID == v.Self:
		return false
	case r.Interchangeable && h.Presence == Left:
		return h.Silent > r.Answering
	}
	return r.DemoteAfter > 0 && h.Silent > wait
}

// asks reports whether a server has recently sent a request, other than the one to leave.
func (v *Membership) asks(s Server) bool {
	return slices.ContainsFunc(v.Requests, func(o Server) bool { return o.ID == s.ID && !o.Leaves })
}

// longestSilent returns the matching server that has been unresponsive the longest.
func (v *Membership) longestSilent(matches func(Server) bool) (longest Server, found bool) {
	for _, s := range v.Servers {
		if matches(s) && (!found || v.Health[s.ID].Silent > v.Health[longest.ID].Silent) {
			longest, found = s, true
		}
	}
	return longest, found
}

// sparesVoter reports whether enough voters would remain without one of them.
func (v *Membership) sparesVoter(r Rules) bool { return v.voters() > max(LeastVoters, r.MinVoters) }

// demote returns the demotion of the absent voter that has been unresponsive the longest.
func (v *Membership) demote(r Rules) Change {
	s, found := v.longestSilent(func(s Server) bool { return s.Voter && v.absent(s, r, r.DemoteAfter) })
	if !found || !v.sparesVoter(r) {
		return Change{}
	}
	c, _ := v.resign(s, r)
	return c
}

// removeDeparted returns the removal of an absent non-voter. One whose process runs stays, so that the status reports its trouble.
func (v *Membership) removeDeparted(r Rules) Change {
	for _, s := range v.Servers {
		gone := v.absent(s, r, r.ForgetAfter) && v.Health[s.ID].Presence != Running
		if !s.Voter && gone && !v.asks(s) && v.majority(v.Servers, r) {
			return Change{Kind: Remove, Server: s}
		}
	}
	return Change{}
}

// removeReplaced returns the removal of a failed server whose place a new one has taken, under another name.
//
// The evidence is that the cluster has more servers than its Size, so each new server replaces at most one, and a member that
// returns replaces none. That evidence can mislead: the cluster may have been enlarged, and the failed server may be rebooting.
// A voter is therefore removed only from an even number of voters. Every majority of 2n voters includes a majority of the
// remaining 2n-1, so the cluster survives every later failure that it would have survived with that voter.
func (v *Membership) removeReplaced(r Rules) Change {
	failed := func(s Server) bool { return v.hasFailed(s, r) }
	places := 0 // a new server takes one only when it has caught up
	for _, s := range v.Servers {
		h := v.Health[s.ID]
		if h.Presence != Left && (s.Voter || failed(s) || h.CaughtUpFor >= r.Settle) {
			places++
		}
	}
	if v.Size == 0 || places <= v.Size {
		return Change{}
	}
	s, found := v.longestSilent(func(s Server) bool { return !s.Voter && failed(s) && !v.asks(s) })
	if !found && v.voters()%2 == 0 && v.sparesVoter(r) {
		s, found = v.longestSilent(func(s Server) bool { return s.Voter && failed(s) })
	}
	if !found || MayRemove(v, s.ID, r) != "" {
		return Change{}
	}
	return Change{Kind: Remove, Server: s}
}

// hasFailed reports whether both raft and gossip have lost a server that has not left.
func (v *Membership) hasFailed(s Server, r Rules) bool {
	return v.absent(s, r, r.Answering) && v.Health[s.ID].Presence == Failed
}

// restoreTolerance returns the demotion of a failed voter, if the next failure would otherwise stop all writes. That happens when
// old servers stop without leaving, and Size does not show that they were replaced: long after the new ones have joined, or soon
// after a scale-down. As in removeReplaced, it needs an even number of voters, and so is harmless if the server is only rebooting.
// The first server to fail in a cluster of constant size keeps its vote.
func (v *Membership) restoreTolerance(r Rules) Change {
	failed, failedVoters := 0, 0
	for _, s := range v.Servers {
		if !v.hasFailed(s, r) {
			continue
		}
		failed++
		if s.Voter {
			failedVoters++
		}
	}
	voters := v.voters()
	atTheLimit := voters%2 == 0 && failedVoters == voters/2-1
	isSingleReboot := failed == 1 && (v.Size == voters || v.Size == len(v.Servers))
	if !atTheLimit || isSingleReboot || !v.sparesVoter(r) {
		return Change{}
	}
	s, _ := v.longestSilent(func(s Server) bool { return s.Voter && v.hasFailed(s, r) })
	c, _ := v.resign(s, r)
	return c
}

// place returns the next step for one requesting server, or the reason to wait.
func (v *Membership) place(s Server, r Rules) (Change, string) {
	if i := slices.IndexFunc(v.Servers, func(o Server) bool { return o.ID == s.ID }); i >= 0 {
		return v.promote(v.Servers[i], s, r)
	}
	for _, old := range v.Servers {
		if old.Node != s.Node {
			continue
		}
		if reason := v.whyNotReplace(old, s, r); reason != "" {
			return Change{}, reason
		}
		return Change{Kind: Remove, Server: old}, ""
	}
	s.Voter = false
	var taken []string // by servers that have moved or died, since this one responds there
	for _, o := range v.Servers {
		taken = append(taken, o.Address)
	}
	s.Address = DistinctAddress(s.Address, taken)
	return Change{Kind: Add, Server: s}, ""
}

// DistinctAddress returns a spelling of host:port that is not among taken, with zeros before the port if necessary. Raft
// refuses a configuration that has an address twice, although it keeps the addresses that servers have since left.
func DistinctAddress(address string, taken []string) string {
	for slices.Contains(taken, address) {
		port := strings.LastIndexByte(address, ':') + 1
		address = address[:port] + "0" + address[port:]
	}
	return address
}

// MayRemove returns why an operator may not remove a server now, or the empty string if removal is allowed. The
// caught-up, responding servers must be a majority of the remaining voters. The operator accepts the risk for anything
// that only the removed server has acknowledged.
func MayRemove(v *Membership, id string, r Rules) string {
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

// whyNotReplace returns why old may not be replaced by a new server on the same node, or the empty string.
func (v *Membership) whyNotReplace(old, by Server, r Rules) string {
	h, wait := v.Health[old.ID], r.ReplaceAfter
	// h.Address alone is no evidence. An empty server identifies itself by its node's name until it has an ID, so its address
	// may have been recorded for the node's original server.
	if by.Address == old.Address && by.Address == cmp.Or(h.Address, old.Address) {
		wait = min(wait, r.Answering)
	}
	switch {
	case old.ID == v.Self:
		return fmt.Sprintf("node %s is the cluster's leader: two machines have this name", old.Node)
	case !old.Voter:
		return ""
	case h.Silent <= wait:
		return fmt.Sprintf("the previous server on this node, %s, responded %v ago: it is replaced once it has been unresponsive for %v",
			old.ID, h.Silent.Round(time.Second), wait)
	}
	rest := slices.DeleteFunc(slices.Clone(v.Servers), func(o Server) bool { return o.ID == old.ID })
	if !v.majority(rest, r) {
		return fmt.Sprintf("without server %s the responding servers would not form a quorum: bring another server back first", old.ID)
	}
	return ""
}

// promote returns the next step for a member whose current entry may differ from the one that it requests.
func (v *Membership) promote(is, wanted Server, r Rules) (Change, string) {
	switch {
	case is.Voter == wanted.Voter:
		return Change{}, ""
	case is.Voter && wanted.Leaves && v.voters() <= LeastVoters:
		return Change{}, fmt.Sprintf("the cluster has %s, and fewer than %d cannot tolerate a failure", plural.Count(v.voters(), "voter"), LeastVoters)
	case is.Voter && !wanted.Leaves && v.Resigns:
		return Change{}, "the leader is being demoted too: both keep their votes until another server can lead"
	case is.Voter && v.voters() <= LeastVoters && v.awaitsVote():
		return Change{}, "it keeps its vote until the servers that are joining have theirs"
	case is.Voter:
		return v.resign(is, r)
	}
	h := v.Health[is.ID]
	if h.CaughtUpFor < r.Settle {
		return Change{}, fmt.Sprintf("it lags by %d entries, and becomes a voter once it has been caught up for %v", h.Behind, r.Settle)
	}
	is.Voter = true
	next := slices.Clone(v.Servers)
	next[slices.IndexFunc(next, func(o Server) bool { return o.ID == is.ID })] = is
	if !v.majority(next, r) {
		return Change{}, "with it as a voter the responding servers would not form a quorum: bring another server back first"
	}
	return Change{Kind: Vote, Server: is}, ""
}

// awaitsVote reports whether a server requests a vote that it does not have yet.
func (v *Membership) awaitsVote() bool {
	return slices.ContainsFunc(v.Requests, func(wanted Server) bool {
		votes := slices.ContainsFunc(v.Servers, func(is Server) bool { return is.ID == wanted.ID && is.Voter })
		return wanted.Voter && !votes
	})
}

func (v *Membership) voters() (n int) {
	for _, s := range v.Servers {
		if s.Voter {
			n++
		}
	}
	return n
}

// resign returns the demotion of a voter, or the reason to wait.
func (v *Membership) resign(is Server, r Rules) (Change, string) {
	is.Voter = false
	next := slices.Clone(v.Servers)
	next[slices.IndexFunc(next, func(o Server) bool { return o.ID == is.ID })] = is
	if !v.majority(next, r) {
		return Change{}, "without its vote the responding servers would not form a quorum: bring another server back first"
	}
	return Change{Kind: Demote, Server: is}, ""
}

// majority reports whether the responding, caught-up servers are a majority of the voters in servers.
func (v *Membership) majority(servers []Server, r Rules) bool {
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
