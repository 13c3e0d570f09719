// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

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

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/replica"
)

// errReplaced ends an engine whose store has no place in the cluster any more.
var errReplaced = errors.New("this store has no place in the cluster any more")

// autopilot keeps a partition's configuration: the leader gives a server that asks
// its place, one change at a time, as package quorum says. Everybody else asks.
type autopilot struct {
	m     *Manager
	rules quorum.Rules
	every time.Duration

	mu struct {
		sync.Mutex
		asking map[string]joinRequest // by server ID
		why    map[string]string      // why they have not got it yet
	}

	// changing is held while the configuration is looked at and changed; it guards what follows.
	changing     *semaphore.Weighted
	term         uint64               // in which this server leads
	led          time.Time            // since when
	healthySince map[string]time.Time // since when a server has not been far behind
	keep         time.Time            // no vote is taken before: the last attempt failed
}

// A joinRequest is the newest hello of a server that asks.
type joinRequest struct {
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

// RulesOf returns the rules by which a leader changes the configuration.
func RulesOf(t *contract.Timing) quorum.Rules {
	return quorum.Rules{ReplaceAfter: t.ReplaceAfter, DemoteAfter: t.DemoteAfter, Answering: 2 * t.HeartbeatTimeout, Near: nearBehind, Settle: t.SettleFor}
}

func newAutopilot(m *Manager, t *contract.Timing) *autopilot {
	a := &autopilot{m: m, changing: semaphore.NewWeighted(1), every: t.HeartbeatTimeout, rules: RulesOf(t)}
	a.mu.asking, a.mu.why = map[string]joinRequest{}, map[string]string{}
	return a
}

// handleHello takes in what a server says of itself to the leader. It returns why it has not
// got the place that it asks for. A server that has had one, and has none any more,
// never gets it back, since nobody waits for what it promised: it hears who replaced it.
func (a *autopilot) handleHello(h hello) (why, replaced string) {
	servers := a.m.r.Raft().Servers()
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
	if is := a.m.r.State().Level(); h.Level < is {
		return fmt.Sprintf("its program does not know what the cluster writes (level %d, it knows %d): upgrade it", is, h.Level), ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.asking[h.ID] = joinRequest{quorum.Server{ID: h.ID, Node: h.Node, Address: h.Address, Voter: h.Voter, Leaves: h.Leaves}, time.Now()}
	return a.mu.why[h.ID], ""
}

// run changes the configuration, or requests a change, until ctx is done.
func (a *autopilot) run(ctx context.Context) {
	tick := time.NewTicker(a.every)
	defer tick.Stop()
	for {
		if v := a.m.r.View(); v.Ready {
			a.m.waiting.Store(nil)
			a.lead(v)
		} else if v.Addr == "" || !a.m.isConfigured() {
			a.ask() // for a place, or whether there is still one
		} else if a.m.waiting.Load() != nil && a.m.r.VoteFloor().AllowsCandidate(a.m.r.Raft().LastPosition()) == nil {
			a.m.waiting.Store(nil)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// ask says hello to all others, of whom one may lead.
func (a *autopilot) ask() {
	m := a.m
	ctx, cancel := context.WithTimeout(m.ctx, peernet.HandshakeTimeout)
	defer cancel()
	for _, g := range m.greetAll(ctx) {
		switch {
		case g.Replaced != "":
			m.replacedBy(g.Replaced)
		case g.Why != "":
			m.reportWaiting(fmt.Sprintf("the leader, %s, says: %s", g.ID, g.Why))
		}
	}
}

// nobodyYet is the name of the server in the place of one that was taken out, or was given up in a recovery.
const nobodyYet = "one that is to come"

// replacedBy ends a server that has no place any more.
func (m *Manager) replacedBy(id string) {
	if id == nobodyYet {
		m.r.Fail(fmt.Errorf("%w: the server was removed from the cluster. %s", errReplaced, rejoinAdvice))
		return
	}
	m.r.Fail(fmt.Errorf("%w: it was replaced by server %s after it had been silent for long; what it has is on the others. Put its directory aside, and start with the store of that server, or an empty one",
		errReplaced, id))
}

// lead makes the one change that is due, if there is one.
func (a *autopilot) lead(v *replica.View) {
	if a.changing.Acquire(a.m.ctx, 1) != nil {
		return
	}
	defer a.changing.Release(1)
	now := time.Now()
	if !a.m.votes.Load() && len(a.m.voterNodes()) > 1 { // the only voter has to admit a successor first
		to, ok := a.m.r.Successor(now, a.resigning())
		if !ok {
			to, ok = a.m.r.Successor(now, nil)
		}
		if ok {
			a.m.r.TransferTo(to, "this server is to have no vote")
		}
		return
	}
	view := a.view(v, now)
	a.mu.Lock()
	for id, r := range a.mu.asking {
		if now.Sub(r.at) > max(5*time.Second, 3*a.every) {
			delete(a.mu.asking, id)
			continue
		}
		view.Asking = append(view.Asking, r.server)
	}
	a.mu.Unlock()
	slices.SortFunc(view.Asking, func(a, b quorum.Server) int { return strings.Compare(a.ID, b.ID) })
	rules := a.rules
	if now.Before(a.keep) {
		rules.DemoteAfter = 0
	}
	change, why := quorum.Next(view, rules)
	if change.Kind != quorum.None {
		if err := a.apply(change, view.Asking); err != nil {
			if change.Kind == quorum.Demote { // nobody waits for it
				a.keep = now.Add(time.Minute)
			}
			a.m.log.Warn("the configuration stays as it is for now", "change", describe(change), "error", err)
			for _, s := range view.Asking {
				why[s.ID] = err.Error()
			}
		}
	}
	a.mu.Lock()
	a.mu.why = why
	a.mu.Unlock()
}

// resigning returns the servers that are to have no vote either, and would transfer leadership straight back.
func (a *autopilot) resigning() (ids []raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.m.r.Raft().Servers() {
		request, asks := a.mu.asking[string(s.ID)]
		if asks && !request.server.Voter || slices.ContainsFunc(a.m.others.all(), func(o contract.Server) bool { return o.Name == peernet.NodeOf(string(s.ID)) && !o.Voter }) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// view is what the leader knows of the servers. The caller holds m.changing.
func (a *autopilot) view(leads *replica.View, now time.Time) *quorum.View {
	if leads.Term != a.term {
		a.term, a.led, a.healthySince = leads.Term, now, map[string]time.Time{}
	}
	m := a.m
	v := &quorum.View{Self: m.r.ID(), Health: map[string]quorum.Health{}}
	commit := m.r.Raft().Load().CommitIndex()
	for _, s := range m.r.Raft().Servers() {
		id := string(s.ID)
		v.Servers = append(v.Servers, quorum.Server{ID: id, Node: peernet.NodeOf(id), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
		ack := m.r.Transport().Ack(s.ID)
		h := quorum.Health{Unheard: ack.Sent.IsZero(), Silent: now.Sub(later(ack.Sent, a.led))}
		if commit > ack.Last {
			h.Behind = commit - ack.Last
		}
		if h.Unheard || h.Silent > a.rules.Answering || h.Behind > a.rules.Near {
			delete(a.healthySince, id)
		} else if a.healthySince[id].IsZero() {
			a.healthySince[id] = now
		}
		if since := a.healthySince[id]; !since.IsZero() {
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

// apply has raft make a change, and returns when it is committed.
func (a *autopilot) apply(c quorum.Change, asking []quorum.Server) error {
	m := a.m
	ctx, cancel := context.WithTimeout(m.ctx, peernet.HandshakeTimeout)
	defer cancel()
	for _, g := range m.greetAll(ctx) {
		// Whoever does not know server IDs would look for the node's first store.
		if errors.Is(g.err, peernet.ErrRejected) {
			return fmt.Errorf("server %s does not know how a server joins: upgrade it first (%w)", g.server.Name, g.err)
		}
	}
	if c.Kind != quorum.Demote { // which nobody asks for
		i := slices.IndexFunc(asking, func(s quorum.Server) bool { return s.Node == c.Server.Node })
		w, err := m.greet(ctx, asking[i].Node, asking[i].Address)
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
		f = m.r.Raft().Load().RemoveServer(id, 0, changeTime)
	case c.Kind == quorum.Demote:
		f = m.r.Raft().Load().DemoteVoter(id, 0, changeTime)
	case c.Server.Voter:
		f = m.r.Raft().Load().AddVoter(id, addr, 0, changeTime)
	default:
		f = m.r.Raft().Load().AddNonvoter(id, addr, 0, changeTime)
	}
	if err := m.r.Wait(f); err != nil {
		return err
	}
	m.r.Transport().RefreshVoters() // before anything else changes
	m.log.Info("the configuration changed", "change", describe(c))
	return nil
}

func describe(c quorum.Change) string {
	what := map[quorum.Kind]string{quorum.Remove: "removed", quorum.Add: "added without a vote", quorum.Vote: "votes", quorum.Demote: "votes no more"}
	return c.Server.ID + " " + what[c.Kind]
}

// isConfigured tells whether the configuration, as far as this server has it, has the
// server as it is meant to be.
func (m *Manager) isConfigured() bool {
	for _, s := range m.r.Raft().Servers() {
		if string(s.ID) == m.r.ID() {
			return (s.Suffrage == raft.Voter) == m.votes.Load()
		}
	}
	return false
}
