// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
)

// errReplaced ends an engine whose store has no place in the cluster any more.
var errReplaced = errors.New("this store has no place in the cluster any more")

// members keeps a partition's configuration: the leader gives a server that asks
// its place, one change at a time, as package quorum says. Everybody else asks.
type members struct {
	p     *partition
	rules quorum.Rules
	every time.Duration

	mu struct {
		sync.Mutex
		asking map[string]wish   // by server ID
		why    map[string]string // why they have not got it yet
	}

	// changing is held while the configuration is looked at and changed; it guards what follows.
	changing *semaphore.Weighted
	term     uint64               // in which this server leads
	led      time.Time            // since when
	well     map[string]time.Time // since when a server has not been far behind
	keep     time.Time            // no vote is taken before: the last attempt failed
}

// A wish is the newest hello of a server that asks.
type wish struct {
	server quorum.Server
	at     time.Time
}

const (
	// nearBehind is how many entries a server may lack and be caught up.
	nearBehind = 256
	// changeTime bounds how long a change may wait for a majority before the
	// leader looks again.
	changeTime = 10 * time.Second
)

func rulesOf(t *contract.Timing) quorum.Rules {
	return quorum.Rules{ReplaceAfter: t.ReplaceAfter, DemoteAfter: t.DemoteAfter, Answering: 2 * t.HeartbeatTimeout, Near: nearBehind, Settle: t.SettleFor}
}

// autopilot is what these rules are in Consul's words.
func (n *Node) autopilot() httpapi.Autopilot {
	r := rulesOf(&n.cfg.Timing)
	return httpapi.Autopilot{
		CleanupDeadServers: r.DemoteAfter > 0, MinQuorum: quorum.LeastVoters,
		LastContactThreshold: r.Answering, MaxTrailingLogs: r.Near, ServerStabilizationTime: r.Settle,
	}
}

func newMembers(p *partition, t *contract.Timing) *members {
	m := &members{p: p, changing: semaphore.NewWeighted(1), every: t.HeartbeatTimeout, rules: rulesOf(t)}
	m.mu.asking, m.mu.why = map[string]wish{}, map[string]string{}
	return m
}

// hear takes in what a server says of itself to the leader. It returns why it has not
// got the place that it asks for. A server that has had one, and has none any more,
// never gets it back, since nobody waits for what it promised: it hears who replaced it.
func (m *members) hear(h hello) (why, replaced string) {
	servers := m.p.running.Servers()
	if h.State == quorum.Begun && !slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == h.ID }) {
		replaced = nobodyYet
		for _, s := range servers {
			if peernet.NodeOf(string(s.ID)) == h.Node {
				replaced = string(s.ID)
			}
		}
		return "", replaced
	}
	if !h.Asks {
		return "", ""
	}
	if is := m.p.machine.Level(); h.Level < is {
		return fmt.Sprintf("its program does not know what the cluster writes (level %d, it knows %d): upgrade it", is, h.Level), ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.asking[h.ID] = wish{quorum.Server{ID: h.ID, Node: h.Node, Address: h.Address, Voter: h.Voter, Leaves: h.Leaves}, time.Now()}
	return m.mu.why[h.ID], ""
}

// run gives and asks for places until stop is closed.
func (m *members) run(stop <-chan struct{}) {
	tick := time.NewTicker(m.every)
	defer tick.Stop()
	for {
		if v := m.p.view.Load(); v.self && v.ready {
			m.p.waiting.Store(nil)
			m.lead(v)
		} else if v.addr == "" || !m.p.placed() {
			m.ask() // for a place, or whether there is still one
		} else if m.p.waiting.Load() != nil && m.p.promise.AllowsCandidate(m.p.running.LastPosition()) == nil {
			m.p.waiting.Store(nil)
		}
		select {
		case <-tick.C:
		case <-stop:
			return
		}
	}
}

// ask says hello to all others, of whom one may lead.
func (m *members) ask() {
	p := m.p
	ctx, cancel := context.WithTimeout(p.ctx, peernet.HandshakeTimeout)
	defer cancel()
	for _, g := range p.greetAll(ctx) {
		switch {
		case g.Replaced != "":
			p.replacedBy(g.Replaced)
		case g.Why != "":
			p.waits(fmt.Sprintf("the leader, %s, says: %s", g.ID, g.Why))
		}
	}
}

// nobodyYet is the name of the server in the place of one that was taken out, or was given up in a recovery.
const nobodyYet = "one that is to come"

// replacedBy ends a server that has no place any more.
func (p *partition) replacedBy(id string) {
	if id == nobodyYet {
		p.fail(fmt.Errorf("%w: the server was removed from the cluster. %s", errReplaced, rejoinAdvice))
		return
	}
	p.fail(fmt.Errorf("%w: it was replaced by server %s after it had been silent for long; what it has is on the others. Put its directory aside, and start with the store of that server, or an empty one",
		errReplaced, id))
}

// lead makes the one change that is due, if there is one.
func (m *members) lead(v *leaderView) {
	if m.changing.Acquire(m.p.ctx, 1) != nil {
		return
	}
	defer m.changing.Release(1)
	now := time.Now()
	if !m.p.votes.Load() && len(m.p.voterNodes()) > 1 { // the only voter has to admit a successor first
		to, ok := m.p.successor(now, m.resigning())
		if !ok {
			to, ok = m.p.successor(now, nil)
		}
		if ok {
			m.p.handTo(to, "this server is to have no vote")
		}
		return
	}
	view := m.view(v, now)
	m.mu.Lock()
	for id, r := range m.mu.asking {
		if now.Sub(r.at) > max(5*time.Second, 3*m.every) {
			delete(m.mu.asking, id)
			continue
		}
		view.Asking = append(view.Asking, r.server)
	}
	m.mu.Unlock()
	slices.SortFunc(view.Asking, func(a, b quorum.Server) int { return strings.Compare(a.ID, b.ID) })
	rules := m.rules
	if now.Before(m.keep) {
		rules.DemoteAfter = 0
	}
	change, why := quorum.Next(view, rules)
	if change.Kind != quorum.None {
		if err := m.make(change, view.Asking); err != nil {
			if change.Kind == quorum.Demote { // nobody waits for it
				m.keep = now.Add(time.Minute)
			}
			m.p.log.Warn("the configuration stays as it is for now", "change", describe(change), "error", err)
			for _, s := range view.Asking {
				why[s.ID] = err.Error()
			}
		}
	}
	m.mu.Lock()
	m.mu.why = why
	m.mu.Unlock()
}

// resigning returns the servers that are to have no vote either, and would transfer leadership straight back.
func (m *members) resigning() (ids []raft.ServerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.p.running.Servers() {
		request, asks := m.mu.asking[string(s.ID)]
		if asks && !request.server.Voter || slices.ContainsFunc(m.p.others.all(), func(o contract.Server) bool { return o.Name == peernet.NodeOf(string(s.ID)) && !o.Voter }) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// view is what the leader knows of the servers. The caller holds m.changing.
func (m *members) view(leads *leaderView, now time.Time) *quorum.View {
	if leads.term != m.term {
		m.term, m.led, m.well = leads.term, now, map[string]time.Time{}
	}
	p := m.p
	v := &quorum.View{Self: p.self.Name, Health: map[string]quorum.Health{}}
	commit := p.raft.CommitIndex()
	for _, s := range p.running.Servers() {
		id := string(s.ID)
		v.Servers = append(v.Servers, quorum.Server{ID: id, Node: peernet.NodeOf(id), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
		a := p.trans.Ack(s.ID)
		h := quorum.Health{Unheard: a.Sent.IsZero(), Silent: now.Sub(later(a.Sent, m.led))}
		if commit > a.Last {
			h.Behind = commit - a.Last
		}
		if h.Unheard || h.Silent > m.rules.Answering || h.Behind > m.rules.Near {
			delete(m.well, id)
		} else if m.well[id].IsZero() {
			m.well[id] = now
		}
		if since := m.well[id]; !since.IsZero() {
			h.Well = now.Sub(since)
		}
		v.Health[id] = h
	}
	return v
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// make has raft make a change, and returns when it is committed.
func (m *members) make(c quorum.Change, asking []quorum.Server) error {
	p := m.p
	ctx, cancel := context.WithTimeout(p.ctx, peernet.HandshakeTimeout)
	defer cancel()
	for _, g := range p.greetAll(ctx) {
		// Whoever does not know server IDs would look for the node's first store.
		if errors.Is(g.err, peernet.ErrRejected) {
			return fmt.Errorf("server %s does not know how a server joins: upgrade it first (%w)", g.server.Name, g.err)
		}
	}
	if c.Kind != quorum.Demote { // which nobody asks for
		i := slices.IndexFunc(asking, func(s quorum.Server) bool { return s.Node == c.Server.Node })
		w, err := p.greet(ctx, asking[i].Node, asking[i].Address)
		if err != nil {
			return fmt.Errorf("server %s asks for a place, and cannot be reached: %w", asking[i].ID, err)
		}
		if w.ID != asking[i].ID {
			return fmt.Errorf("%s is the address of server %s, and %s asks for a place with it", asking[i].Address, w.ID, asking[i].ID)
		}
	}
	id, addr := raft.ServerID(c.Server.ID), raft.ServerAddress(c.Server.Address)
	var f raft.Future
	switch {
	case c.Kind == quorum.Remove:
		f = p.raft.RemoveServer(id, 0, changeTime)
	case c.Kind == quorum.Demote:
		f = p.raft.DemoteVoter(id, 0, changeTime)
	case c.Server.Voter:
		f = p.raft.AddVoter(id, addr, 0, changeTime)
	default:
		f = p.raft.AddNonvoter(id, addr, 0, changeTime)
	}
	if err := p.answer(f); err != nil {
		return err
	}
	p.trans.RefreshVoters() // before anything else changes
	p.log.Info("the configuration changed", "change", describe(c))
	return nil
}

func describe(c quorum.Change) string {
	what := map[quorum.Kind]string{quorum.Remove: "removed", quorum.Add: "added without a vote", quorum.Vote: "votes", quorum.Demote: "votes no more"}
	return c.Server.ID + " " + what[c.Kind]
}

// placed tells whether the configuration, as far as this server has it, has the
// server as it is meant to be.
func (p *partition) placed() bool {
	for _, s := range p.running.Servers() {
		if string(s.ID) == p.self.Name {
			return (s.Suffrage == raft.Voter) == p.votes.Load()
		}
	}
	return false
}
