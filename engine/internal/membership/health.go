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
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/replica"
)

const (
	// healthInterval is how often the leader looks at its servers.
	healthInterval = time.Second
	// healthMaxWait is how long the leader keeps a question whose answer has not changed.
	healthMaxWait = 10 * time.Second
	// healthBackoff is how long a leader is left alone that does not know the question.
	healthBackoff = time.Minute
)

// A healthTracker has what the leader of a partition knows of its servers. Whoever else it is asks the leader for it, who
// answers when something has changed: so each node has it in memory, and hands it on when it leads itself. In
// asking, a node tells who it is.
//
// Nothing of it is in the log.
type healthTracker struct {
	m     *Manager
	self  caller
	state atomic.Pointer[healthState] // never nil

	mu struct {
		sync.Mutex                   // held while page changes
		term       uint64            // that since is of
		since      time.Time         // when this server began to look as the leader of term
		callers    map[string]caller // those that asked in it, by node
	}
}

// A healthState is the state of a roster. Immutable.
type healthState struct {
	contract.Members
	changed chan struct{} // closed when there is one with a greater index
}

// A caller is who asks.
type caller struct{ nodeID, version, locality string }

func newHealthTracker(m *Manager) *healthTracker {
	r := &healthTracker{m: m, self: caller{m.opts.NodeID, m.opts.Version, m.opts.Locality}}
	r.state.Store(&healthState{changed: make(chan struct{})})
	return r
}

// run keeps the page until ctx is done.
func (r *healthTracker) run(ctx context.Context) {
	tick := time.NewTicker(healthInterval)
	defer tick.Stop()
	for {
		v := r.m.r.View()
		next := tick.C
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

// observe is what the leader sees now. Somebody of a node may have asked for it.
func (r *healthTracker) observe(v *replica.View, node string, who caller) *healthState {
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
		if id == m.r.ID() {
			member.Address, member.LastIndex, member.Alive, member.Healthy = m.address, m.r.Raft().Load().LastIndex(), true, true
		} else {
			ack := m.r.Transport().Ack(s.ID)
			member.Address, member.LastIndex = cmp.Or(m.opts.Endpoint.Address(id), string(s.Address)), ack.Last
			if ack.Sent.IsZero() {
				member.LastTerm = 0
			}
			member.Silent = now.Sub(later(ack.Sent, r.mu.since))
			member.Alive = member.Silent <= contract.FailAfter
			member.Healthy = member.Silent <= m.autopilot.rules.Answering && commit <= ack.Last+m.autopilot.rules.Near && !m.opts.Hashes.Differs(id)
		}
		seen.Servers = append(seen.Servers, member)
	}
	return r.publishLocked(assignIndexes(&r.state.Load().Members, seen, now))
}

// assignIndexes gives what a leader sees its indexes, which go on from those that it knew before.
func assignIndexes(before *contract.Members, seen contract.Members, now time.Time) contract.Members {
	known := map[string]contract.Member{}
	for _, member := range before.Servers {
		known[member.ID] = member
	}
	// It is the time where nobody remembers an index, so that it does not begin anew after all servers have stopped.
	next, changed := max(before.Index+1, uint64(now.Unix())), len(before.Servers) != len(seen.Servers) //nolint:gosec // after 1970
	for i := range seen.Servers {
		member := &seen.Servers[i]
		is, there := known[member.ID]
		member.NodeID, member.Version, member.Locality = cmp.Or(member.NodeID, is.NodeID), cmp.Or(member.Version, is.Version), cmp.Or(member.Locality, is.Locality)
		member.CreateIndex, member.ModifyIndex, member.Since = is.CreateIndex, is.ModifyIndex, is.Since
		if !there {
			member.CreateIndex = next
		}
		if !there || is.Healthy != member.Healthy {
			member.Since = now
		}
		if member.NodeID != is.NodeID || member.Address != is.Address || member.Version != is.Version || member.Locality != is.Locality || member.Voter != is.Voter || member.Alive != is.Alive || !there {
			member.ModifyIndex, changed = next, true
		}
	}
	seen.Index = before.Index
	if changed {
		seen.Index = next
	}
	return seen
}

// publishLocked puts members on the page.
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

// follow asks the leader for what is newer than the page, and waits for it as long as the leader does.
func (r *healthTracker) follow(v *replica.View) error {
	ctx, cancel := context.WithTimeout(r.m.ctx, healthMaxWait+peernet.HandshakeTimeout)
	defer cancel()
	go func() { // another leader has to be asked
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
	if now := r.m.r.View(); !now.Self {
		r.publishLocked(members)
	}
	return nil
}

func (r *healthTracker) ask(ctx context.Context, to peernet.Peer, after uint64) (members contract.Members, err error) {
	q := url.Values{"after": {strconv.FormatUint(after, 10)}, "node_id": {r.self.nodeID}, "version": {r.self.version}, "locality": {r.self.locality}}
	err = r.m.r.Ask(ctx, to, http.MethodGet, "/members?"+q.Encode(), &members)
	if errors.Is(err, peernet.ErrRejected) || errors.Is(err, contract.ErrNoSession) { // it knows no questions, or not this one
		err = fmt.Errorf("%w: the leader, %s, runs an older program that does not tell what it knows of the servers: upgrade it, or ask with ?stale", contract.ErrRefused, to.ID)
	}
	return members, err
}

// serve is the route GET /members?after=INDEX, to which the caller adds its node_id, version and locality.
func (r *healthTracker) serve(_ feature.Leader, req *http.Request) (any, error) {
	after, _ := strconv.ParseUint(req.FormValue("after"), 10, 64) // 0 does not wait
	return r.answer(req.Context(), peernet.Caller(req.Context()), caller{req.FormValue("node_id"), req.FormValue("version"), req.FormValue("locality")}, after)
}

// answer is the leader's, to a server of a node. It waits until there is something newer than after.
func (r *healthTracker) answer(ctx context.Context, node string, who caller, after uint64) (contract.Members, error) {
	ctx, cancel := context.WithTimeout(ctx, healthMaxWait)
	defer cancel()
	for {
		v := r.m.r.View()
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

// lastKnown are the members as this node heard last. Before it has heard of any, they are those of raft's configuration, and
// regarded as alive if some server leads them.
func (r *healthTracker) lastKnown() contract.Members {
	if now := r.state.Load(); now.Index > 0 {
		return now.Members
	}
	v := r.m.r.View()
	all := contract.Members{Leader: v.ID, Term: v.Term}
	for _, s := range r.m.r.Raft().Servers() {
		id := string(s.ID)
		member := contract.Member{ID: id, Node: peernet.NodeOf(id), Address: cmp.Or(r.m.opts.Endpoint.Address(id), string(s.Address)), Voter: s.Suffrage == raft.Voter, Alive: v.Addr != ""}
		if id == r.m.r.ID() {
			member.NodeID, member.Version, member.Address, member.Alive = r.self.nodeID, r.self.version, r.m.address, true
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
		all, err = m.health.answer(ctx, m.node, m.health.self, 0)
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
