// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const (
	// healthInterval is how often the leader checks its servers.
	healthInterval = time.Second
	// healthMaxWait is how long the leader blocks a request whose result has not changed.
	healthMaxWait = 10 * time.Second
	// healthBackoff is the pause after a leader did not support the request.
	healthBackoff = time.Minute
)

// A healthTracker holds the leader's view of the servers, which is not in the log. The other servers follow it with
// blocking requests, in which they describe themselves. Each has it in memory, and continues from it when it becomes
// leader.
type healthTracker struct {
	m     *Manager
	self  caller
	state atomic.Pointer[healthState] // never nil

	mu struct {
		sync.Mutex                   // held while state changes
		term       uint64            // the term to which since and callers belong
		since      time.Time         // the first observation as the leader of term
		callers    map[string]caller // by node
	}
}

// A healthState is one immutable version of that view.
type healthState struct {
	contract.Members
	changed chan struct{} // closed when a state with a greater index is published
}

// A caller is how a requesting server describes itself.
type caller struct {
	nodeID, version, locality string
}

func newHealthTracker(m *Manager) *healthTracker {
	r := &healthTracker{m: m, self: caller{m.opts.NodeID, m.opts.Version, m.opts.Locality}}
	r.state.Store(&healthState{changed: make(chan struct{})})
	return r
}

// run maintains the state until ctx is done.
func (r *healthTracker) run(ctx context.Context) {
	for {
		v := r.m.r.LeaderInfo()
		next := alignedtick.Next(healthInterval)
		if v.Ready {
			r.observe(v, r.m.node, r.self)
		} else if !v.Self && v.Addr != "" {
			err := r.follow(v)
			if err == nil {
				continue
			}
			if errors.Is(err, contract.ErrRefused) {
				next = time.After(healthBackoff)
			}
		}
		select {
		case <-v.Changed:
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// observe records a node's description of itself, and publishes what the leader sees now.
func (r *healthTracker) observe(v *replica.LeaderInfo, node string, who caller) *healthState {
	m, now := r.m, time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if v.Term > r.mu.term {
		r.mu.term, r.mu.since, r.mu.callers = v.Term, now, map[string]caller{}
	}
	r.mu.callers[node] = who
	commit, seen := m.r.Raft().Load().CommitIndex(), contract.Members{Leader: v.ID, Term: v.Term}
	for _, s := range m.r.Raft().Servers() {
		id := string(s.ID)
		who := r.mu.callers[peernet.NodeOf(id)]
		member := contract.Member{ID: id, Node: peernet.NodeOf(id), NodeID: who.nodeID, Version: who.version, Locality: who.locality, Voter: s.Suffrage == raft.Voter, LastTerm: v.Term}
		member.Address = string(s.Address)
		if id == m.r.ID() {
			member.LastIndex, member.Alive, member.Healthy = m.r.Raft().Load().LastIndex(), true, true
		} else {
			ack := m.r.Transport().Ack(s.ID)
			member.LastIndex = ack.Last
			if ack.Sent.IsZero() {
				member.LastTerm = 0
			}
			member.Silent = now.Sub(later(ack.Sent, r.mu.since))
			member.Alive = member.Silent <= contract.FailAfter
			blocking := m.r.NoProgress() != nil && ack.Last < m.r.Raft().Load().LastIndex()
			member.Healthy = health.Follower{Silent: member.Silent, Index: ack.Last, Diverged: m.opts.Hashes.Differs(id), Blocking: blocking}.Healthy(commit, m.autopilot.rules.Answering)
			if !member.Voter && m.meantToVote(member.Node) { // a script must not stop the next server yet
				member.Healthy = false
			}
		}
		seen.Servers = append(seen.Servers, member)
	}
	before := &r.state.Load().Members
	seen.Size, seen.Resized = settledSize(before, seen.Servers, now, m.opts.Timing.DemoteAfter)
	return r.publishLocked(assignIndexes(before, seen, now))
}

// settledSize returns the Size and Resized of the members that follow before. A new number of servers becomes the size once it
// has lasted for settle. A greater one also waits while a server is down, because that may be the one that was replaced.
func settledSize(before *contract.Members, servers []contract.Member, now time.Time, settle time.Duration) (size int, resized time.Time) {
	down := slices.ContainsFunc(servers, func(s contract.Member) bool { return !s.Alive })
	switch {
	case before.Size == 0:
		return len(servers), now
	case len(servers) != len(before.Servers):
		return before.Size, now
	case now.Sub(before.Resized) < settle, down && len(servers) > before.Size:
		return before.Size, before.Resized
	}
	return len(servers), before.Resized
}

// assignIndexes assigns indexes to the observed members, continuing from the previous ones.
func assignIndexes(before *contract.Members, seen contract.Members, now time.Time) contract.Members {
	known := map[string]contract.Member{}
	for _, member := range before.Servers {
		known[member.ID] = member
	}
	// The time is a lower bound, so that the index does not restart after all servers were stopped.
	next, changed := max(before.Index+1, uint64(now.Unix())), len(before.Servers) != len(seen.Servers)
	for i := range seen.Servers {
		member := &seen.Servers[i]
		previous, existed := known[member.ID]
		member.NodeID, member.Version, member.Locality = cmp.Or(member.NodeID, previous.NodeID), cmp.Or(member.Version, previous.Version), cmp.Or(member.Locality, previous.Locality)
		member.CreateIndex, member.ModifyIndex, member.Since = previous.CreateIndex, previous.ModifyIndex, previous.Since
		if !existed {
			member.CreateIndex = next
		}
		if !existed || previous.Healthy != member.Healthy {
			member.Since = now
		}
		if member.NodeID != previous.NodeID || member.Address != previous.Address || member.Version != previous.Version || member.Locality != previous.Locality || member.Voter != previous.Voter || member.Alive != previous.Alive || !existed {
			member.ModifyIndex, changed = next, true
		}
	}
	seen.Index = before.Index
	if changed {
		seen.Index = next
	}
	return seen
}

// publishLocked replaces the state.
func (r *healthTracker) publishLocked(members contract.Members) *healthState {
	old := r.state.Load()
	next := &healthState{members, old.changed}
	if members.Index != old.Index {
		next.changed = make(chan struct{})
		defer close(old.changed)
	}
	r.state.Store(next)
	return next
}

// follow sends one blocking request to the leader, and publishes the response.
func (r *healthTracker) follow(v *replica.LeaderInfo) error {
	ctx, cancel := context.WithTimeout(r.m.ctx, healthMaxWait+peernet.HandshakeTimeout)
	defer cancel()
	go func() { // cancel when the leader changes
		select {
		case <-v.Changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	members, err := r.ask(ctx, v.Peer(), r.state.Load().Index)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if members.Size == 0 {
		members.Size, members.Resized = guessSize(len(members.Servers)), time.Now()
	}
	if now := r.m.r.LeaderInfo(); !now.Self {
		r.publishLocked(members)
	}
	return nil
}

// guessSize stands in for the Size that a leader of the previous release does not report. An upgrade by instance refresh replaces that leader while
// the cluster has one server more than usual, so an even number counts as the odd one below it.
func guessSize(servers int) int { return servers - (servers+1)%2 }

func (r *healthTracker) ask(ctx context.Context, to peernet.Peer, after uint64) (members contract.Members, err error) {
	q := url.Values{"after": {strconv.FormatUint(after, 10)}, "node_id": {r.self.nodeID}, "version": {r.self.version}, "locality": {r.self.locality}}
	err = r.m.r.Ask(ctx, to, http.MethodGet, "/members?"+q.Encode(), &members)
	return members, err
}

// serve is the route GET /members?after=INDEX, to which the caller adds its node_id, version and locality.
func (r *healthTracker) serve(_ feature.Leader, req *http.Request) (any, error) {
	after, _ := strconv.ParseUint(req.FormValue("after"), 10, 64) // 0 does not wait
	return r.respond(req.Context(), peernet.Caller(req.Context()), caller{req.FormValue("node_id"), req.FormValue("version"), req.FormValue("locality")}, after)
}

// respond serves a node's request on the leader. It blocks while the index equals after, for up to healthMaxWait.
func (r *healthTracker) respond(ctx context.Context, node string, who caller, after uint64) (contract.Members, error) {
	ctx, cancel := context.WithTimeout(ctx, healthMaxWait)
	defer cancel()
	for {
		v := r.m.r.LeaderInfo()
		if !v.Ready || !r.m.r.Transport().HasLease(v.Term) {
			return contract.Members{}, contract.ErrNotLeader
		}
		now := r.observe(v, node, who)
		if after == 0 || now.Index != after || ctx.Err() != nil {
			return now.Members, nil
		}
		select {
		case <-now.changed:
		case <-v.Changed:
		case <-ctx.Done():
		case <-r.m.ctx.Done():
			return contract.Members{}, contract.ErrNotLeader
		}
	}
}

// lastKnown returns the members as this server last saw them. Until a leader has reported them, they come from the raft
// configuration, and count as alive if there is a leader.
func (r *healthTracker) lastKnown() contract.Members {
	if now := r.state.Load(); now.Index > 0 {
		return now.Members
	}
	v := r.m.r.LeaderInfo()
	all := contract.Members{Leader: v.ID, Term: v.Term}
	for _, s := range r.m.r.Raft().Servers() {
		id := string(s.ID)
		member := contract.Member{ID: id, Node: peernet.NodeOf(id), Address: string(s.Address), Voter: s.Suffrage == raft.Voter, Alive: v.Addr != ""}
		if id == r.m.r.ID() {
			member.NodeID, member.Version, member.Alive = r.self.nodeID, r.self.version, true
		}
		all.Servers = append(all.Servers, member)
	}
	return all
}

// LastKnown returns the members as this server last saw them, and a channel that is closed when their index grows.
// The index is 0 until a leader has reported them.
func (m *Manager) LastKnown() (contract.Members, <-chan struct{}) {
	changed := m.health.state.Load().changed
	return m.health.lastKnown(), changed
}

// Members returns the servers as the leader sees them or, for a stale read, as this server last saw them.
func (m *Manager) Members(ctx context.Context, c contract.Consistency) (all contract.Members, _ contract.Meta, err error) {
	if !m.r.Running() {
		if c != contract.Stale {
			err = contract.ErrNoLeader
		}
		return contract.Members{}, contract.Meta{}, err
	}
	if c == contract.Stale {
		return m.health.lastKnown(), m.r.Meta(), nil
	}
	err = m.r.OnLeader(ctx, func(feature.Leader) (err error) {
		all, err = m.health.respond(ctx, m.node, m.health.self, 0)
		return err
	}, func(ctx context.Context, to peernet.Peer) (err error) {
		all, err = m.health.ask(ctx, to, 0)
		return err
	})
	return all, contract.LeaderMeta(all.Index), err
}

// MembersChanged waits until the index of the members is greater than after, and returns it.
func (m *Manager) MembersChanged(ctx context.Context, after uint64) (uint64, error) {
	if !m.r.Running() {
		return after, contract.ErrNoLeader
	}
	for {
		now := m.health.state.Load()
		if now.Index > after {
			return now.Index, nil
		}
		select {
		case <-now.changed:
		case <-ctx.Done():
			return now.Index, ctx.Err()
		}
	}
}

// localityProblem reports a locality whose loss would stop the cluster. It returns nil unless the voters span several
// localities and all report theirs.
func localityProblem(servers []contract.Member) *api.Problem {
	voters, localities := 0, map[string]int{}
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		if voters++; s.Locality == "" {
			return nil
		}
		localities[s.Locality]++
	}
	for locality, count := range localities {
		if len(localities) > 1 && 2*(voters-count) <= voters {
			return &api.Problem{
				What: "the loss of one locality would stop the cluster", Why: fmt.Sprintf("%d of %d voters are in %s", count, voters, locality),
				Next: "Spread them over three or more localities, so that none has half of them",
			}
		}
	}
	return nil
}
