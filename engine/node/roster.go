// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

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

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

const (
	// rosterTick is how often the leader looks at its servers.
	rosterTick = time.Second
	// rosterHold is how long the leader keeps a question whose answer has not changed.
	rosterHold = 10 * time.Second
	// rosterPause is how long a leader is left alone that does not know the question.
	rosterPause = time.Minute
)

// A roster has what the leader of a partition knows of its servers. Whoever else it is asks the leader for it, who
// answers when something has changed: so each node has it in memory, and hands it on when it leads itself. In
// asking, a node tells who it is.
//
// Nothing of it is in the log.
type roster struct {
	p    *partition
	self caller
	page atomic.Pointer[page] // never nil

	mu struct {
		sync.Mutex                   // held while page changes
		term       uint64            // that since is of
		since      time.Time         // when this server began to look as the leader of term
		callers    map[string]caller // those that asked in it, by node
	}
}

// A page is the state of a roster. Immutable.
type page struct {
	contract.Members
	changed chan struct{} // closed when there is one with a greater index
}

// A caller is who asks.
type caller struct{ nodeID, version, locality string }

func newRoster(p *partition, cfg *Config) *roster {
	r := &roster{p: p, self: caller{cfg.NodeID, cfg.Version, cfg.Locality}}
	r.page.Store(&page{changed: make(chan struct{})})
	return r
}

// run keeps the page until stop is closed.
func (r *roster) run(stop <-chan struct{}) {
	tick := time.NewTicker(rosterTick)
	defer tick.Stop()
	for {
		v := r.p.view.Load()
		next := tick.C
		if v.self && v.ready {
			r.look(v, r.p.node, r.self)
		} else if !v.self && v.addr != "" {
			err := r.follow(v)
			if err == nil {
				continue
			}
			if errors.Is(err, contract.ErrRefused) {
				next = time.After(rosterPause)
			}
		}
		select {
		case <-v.changed:
		case <-next:
		case <-stop:
			return
		}
	}
}

// look is what the leader sees now. Somebody of a node may have asked for it.
func (r *roster) look(v *leaderView, node string, who caller) *page {
	p, now := r.p, time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if v.term > r.mu.term {
		r.mu.term, r.mu.since, r.mu.callers = v.term, now, map[string]caller{}
	}
	r.mu.callers[node] = who
	commit, seen := p.raft.CommitIndex(), contract.Members{Leader: v.id, Term: v.term}
	for _, s := range p.running.Servers() {
		id := string(s.ID)
		who := r.mu.callers[peernet.NodeOf(id)]
		m := contract.Member{ID: id, Node: peernet.NodeOf(id), NodeID: who.nodeID, Version: who.version, Locality: who.locality, Voter: s.Suffrage == raft.Voter, LastTerm: v.term}
		if id == p.self.Name {
			m.Address, m.LastIndex, m.Alive, m.Healthy = p.self.Address, p.raft.LastIndex(), true, true
		} else {
			a := p.trans.Ack(s.ID)
			m.Address, m.LastIndex = cmp.Or(p.net.Address(id), string(s.Address)), a.Last
			if a.Sent.IsZero() {
				m.LastTerm = 0
			}
			m.Silent = now.Sub(later(a.Sent, r.mu.since))
			m.Alive = m.Silent <= contract.FailAfter
			m.Healthy = m.Silent <= p.members.rules.Answering && commit <= a.Last+p.members.rules.Near && !p.hashes.differs(id)
		}
		seen.Servers = append(seen.Servers, m)
	}
	return r.turnLocked(follows(&r.page.Load().Members, seen, now))
}

// follows gives what a leader sees its indexes, which go on from those that it knew before.
func follows(before *contract.Members, seen contract.Members, now time.Time) contract.Members {
	known := map[string]contract.Member{}
	for _, m := range before.Servers {
		known[m.ID] = m
	}
	// It is the time where nobody remembers an index, so that it does not begin anew after all servers have stopped.
	next, changed := max(before.Index+1, uint64(now.Unix())), len(before.Servers) != len(seen.Servers) //nolint:gosec // after 1970
	for i := range seen.Servers {
		m := &seen.Servers[i]
		is, there := known[m.ID]
		m.NodeID, m.Version, m.Locality = cmp.Or(m.NodeID, is.NodeID), cmp.Or(m.Version, is.Version), cmp.Or(m.Locality, is.Locality)
		m.CreateIndex, m.ModifyIndex, m.Since = is.CreateIndex, is.ModifyIndex, is.Since
		if !there {
			m.CreateIndex = next
		}
		if !there || is.Healthy != m.Healthy {
			m.Since = now
		}
		if m.NodeID != is.NodeID || m.Address != is.Address || m.Version != is.Version || m.Locality != is.Locality || m.Voter != is.Voter || m.Alive != is.Alive || !there {
			m.ModifyIndex, changed = next, true
		}
	}
	seen.Index = before.Index
	if changed {
		seen.Index = next
	}
	return seen
}

// turnLocked puts members on the page.
func (r *roster) turnLocked(m contract.Members) *page {
	old := r.page.Load()
	next := &page{m, old.changed}
	if m.Index != old.Index {
		next.changed = make(chan struct{})
		defer close(old.changed)
	}
	r.page.Store(next)
	return next
}

// follow asks the leader for what is newer than the page, and waits for it as long as the leader does.
func (r *roster) follow(v *leaderView) error {
	ctx, cancel := context.WithTimeout(r.p.ctx, rosterHold+peernet.HandshakeTimeout)
	defer cancel()
	go func() { // another leader has to be asked
		select {
		case <-v.changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	m, err := r.ask(ctx, peernet.Peer{ID: v.id, Addr: v.addr}, r.page.Load().Index)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.p.view.Load(); !now.self {
		r.turnLocked(m)
	}
	return nil
}

func (r *roster) ask(ctx context.Context, to peernet.Peer, after uint64) (m contract.Members, err error) {
	q := url.Values{"after": {strconv.FormatUint(after, 10)}, "node_id": {r.self.nodeID}, "version": {r.self.version}, "locality": {r.self.locality}}
	err = r.p.carrier.ask(ctx, to, http.MethodGet, "/members?"+q.Encode(), &m)
	if errors.Is(err, peernet.ErrRejected) || errors.Is(err, contract.ErrNoSession) { // it knows no questions, or not this one
		err = fmt.Errorf("%w: the leader, %s, runs an older program that does not tell what it knows of the servers: upgrade it, or ask with ?stale", contract.ErrRefused, to.ID)
	}
	return m, err
}

// answer is the leader's, to a server of a node. It waits until there is something newer than after.
func (r *roster) answer(ctx context.Context, node string, who caller, after uint64) (contract.Members, error) {
	ctx, cancel := context.WithTimeout(ctx, rosterHold)
	defer cancel()
	for {
		v := r.p.view.Load()
		if !v.self || !v.ready || !r.p.trans.HasLease(v.term) {
			return contract.Members{}, contract.ErrNotLeader
		}
		now := r.look(v, node, who)
		if after == 0 || now.Index != after || ctx.Err() != nil {
			return now.Members, nil
		}
		select {
		case <-now.changed:
		case <-v.changed:
		case <-ctx.Done():
		case <-r.p.stopped:
			return contract.Members{}, contract.ErrNotLeader
		}
	}
}

// heard are the members as this node heard last. Before it has heard of any, they are those of raft's configuration, and
// regarded as alive if some server leads them.
func (r *roster) heard() contract.Members {
	if now := r.page.Load(); now.Index > 0 {
		return now.Members
	}
	v := r.p.view.Load()
	all := contract.Members{Leader: v.id, Term: v.term}
	for _, s := range r.p.running.Servers() {
		id := string(s.ID)
		m := contract.Member{ID: id, Node: peernet.NodeOf(id), Address: cmp.Or(r.p.net.Address(id), string(s.Address)), Voter: s.Suffrage == raft.Voter, Alive: v.addr != ""}
		if id == r.p.self.Name {
			m.NodeID, m.Version, m.Address, m.Alive = r.self.nodeID, r.self.version, r.p.self.Address, true
		}
		all.Servers = append(all.Servers, m)
	}
	return all
}

var _ httpapi.MemberLister = (*Node)(nil)

// Members implements httpapi.MemberLister.
func (n *Node) Members(ctx context.Context, partition string, c contract.Consistency) (contract.Members, contract.Meta, error) {
	p, err := n.partition(partition)
	if err != nil {
		return contract.Members{}, contract.Meta{}, err
	}
	if p.running.Load() == nil {
		if c != contract.Stale {
			err = contract.ErrNoLeader
		}
		return contract.Members{}, contract.Meta{}, err
	}
	if c == contract.Stale {
		meta, _ := p.here(c)
		return p.roster.heard(), meta, nil
	}
	var all contract.Members
	err = p.atLeader(ctx, n.cfg.RetryWindow, func() (err error) {
		all, err = p.roster.answer(ctx, p.node, p.roster.self, 0)
		return err
	}, func(ctx context.Context, to peernet.Peer) (err error) {
		all, err = p.roster.ask(ctx, to, 0)
		return err
	})
	return all, contract.LeaderMeta(all.Index), err
}

// MembersChanged implements httpapi.MemberLister. Who waits does so at the node that was asked.
func (n *Node) MembersChanged(ctx context.Context, partition string, after uint64) (uint64, error) {
	p, err := n.partition(partition)
	if err != nil {
		return after, err
	}
	if p.running.Load() == nil {
		return after, contract.ErrNoLeader
	}
	for {
		now := p.roster.page.Load()
		if now.Index > after {
			return now.Index, nil
		}
		select {
		case <-now.changed:
		case <-ctx.Done():
			return now.Index, ctx.Err()
		case <-n.farewell.until.Done():
			return now.Index, context.Canceled
		}
	}
}
