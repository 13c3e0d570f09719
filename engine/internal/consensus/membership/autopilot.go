// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// errReplaced stops a server that is no longer a member of the cluster.
var errReplaced = errors.New("this store is no longer a member of the cluster")

// errNoReadmission postpones the removal of a departed server, because a leader with a fixed list of servers would make it exit
// if it returned.
var errNoReadmission = errors.New("not all servers can readmit a former member, because some have a fixed list of servers")

// noReplacement is sent instead of a server ID to a server that was removed, or abandoned in a recovery.
const noReplacement = "one that is to come"

// autopilot maintains the raft configuration. The leader grants join requests, one change at a time, as package quorum
// decides. The other servers send their requests to it.
type autopilot struct {
	m        *Manager
	rules    quorum.Rules
	interval time.Duration

	mu struct {
		sync.Mutex
		requests map[string]joinRequest // by server ID
		why      map[string]string      // why a request is not granted yet, by server ID
		// expelled has the times at which an operator removed running servers, by ID.
		expelled map[string]time.Time
	}

	// changing is held while the configuration is inspected and changed. It guards the fields below.
	changing      *semaphore.Weighted
	term          uint64               // in which this server leads
	termStart     time.Time            // the start of that term
	healthySince  map[string]time.Time // by server ID
	noRemoveUntil time.Time            // no departed server is removed before this time, after errNoReadmission
	granted       grant
}

// A joinRequest is a server's latest request to join, or to gain or lose its vote.
type joinRequest struct {
	server quorum.Server
	at     time.Time
}

// expelledFor is how long a server that an operator has removed is turned away. It misses the leader's heartbeats well before that,
// sends a hello, and exits.
const expelledFor = time.Minute

// changeTimeout limits how long a change may wait for a majority before the leader reconsiders.
const changeTimeout = 10 * time.Second

// RulesOf returns the rules by which a leader changes the configuration.
func RulesOf(t *contract.Timing) quorum.Rules {
	return quorum.Rules{ReplaceAfter: t.ReplaceAfter, DemoteAfter: t.DemoteAfter, Answering: 2 * t.HeartbeatTimeout, Near: health.MaxLag, Settle: t.SettleFor, MinVoters: t.MinVoters}
}

func newAutopilot(m *Manager, t *contract.Timing) *autopilot {
	a := &autopilot{m: m, changing: semaphore.NewWeighted(1), interval: t.HeartbeatTimeout, rules: RulesOf(t)}
	a.mu.requests, a.mu.why = map[string]joinRequest{}, map[string]string{}
	a.mu.expelled = map[string]time.Time{}
	return a
}

// handleHello records a server's request on the leader, and returns why it is not granted yet. A former member that may not
// return receives the ID of its replacement instead.
func (a *autopilot) handleHello(h hello) (why, replaced string) {
	member := slices.ContainsFunc(a.m.r.Raft().Servers(), func(s raft.Server) bool { return string(s.ID) == h.ID })
	if h.State == quorum.Bootstrapped && !member {
		if replaced = a.replacementOf(h); replaced != "" {
			return "", replaced
		}
		h.Asks = true // its own log does not have the removal
	}
	if !h.Asks {
		return "", ""
	}
	if level := a.m.r.State().Level(); h.Level < level {
		return fmt.Sprintf("its version does not support the cluster's format (level %d, it supports %d): upgrade it", level, h.Level), ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.requests[h.ID] = joinRequest{quorum.Server{ID: h.ID, Node: h.Node, Address: h.Address, Voter: h.Voter, Leaves: h.Leaves}, time.Now()}
	return a.mu.why[h.ID], ""
}

// replacementOf returns what keeps a former member from returning: the ID of its node's new server, or noReplacement. The result
// is empty for an interchangeable server, which the leader may have removed merely because it was down. It joins like a new
// one, without a vote, and the leader's log replaces whatever differs in its own.
func (a *autopilot) replacementOf(h hello) string {
	for _, s := range a.m.r.Raft().Servers() {
		if peernet.NodeOf(string(s.ID)) == h.Node {
			return string(s.ID)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.mu.expelled, func(_ string, at time.Time) bool { return time.Since(at) > expelledFor })
	if _, expelled := a.mu.expelled[h.ID]; expelled || !a.m.opts.Discovers {
		return noReplacement
	}
	return ""
}

// run changes the configuration, or requests a change, until ctx is done.
func (a *autopilot) run(ctx context.Context) {
	tick := time.NewTicker(a.interval)
	defer tick.Stop()
	for {
		if v := a.m.r.LeaderInfo(); v.Ready {
			a.m.waiting.Store(nil)
			a.lead(v)
		} else if v.Addr == "" || !a.m.isConfigured() {
			a.requestMembership() // to join, or to learn that it was removed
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

// requestMembership sends a hello to all other servers, one of which may lead.
func (a *autopilot) requestMembership() {
	m := a.m
	ctx, cancel := context.WithTimeout(m.ctx, peernet.HandshakeTimeout)
	defer cancel()
	for _, g := range m.greetAll(ctx) {
		switch {
		case g.Replaced != "":
			m.replacedBy(g.Replaced)
		case g.Why != "":
			m.reportWaiting(fmt.Sprintf("the leader, %s, reports: %s", g.ID, g.Why))
		}
	}
}

// replacedBy stops this server, which is no longer a member.
func (m *Manager) replacedBy(id string) {
	if id == noReplacement {
		m.r.Fail(fmt.Errorf("%w: the server was removed from the cluster. %s", errReplaced, rejoinAdvice))
		return
	}
	m.r.Fail(fmt.Errorf("%w: it was replaced by server %s after being unresponsive for too long; the other servers have its data. Move its directory away, and start with the store of that server or an empty one",
		errReplaced, id))
}

// lead makes the next change, if one is due.
func (a *autopilot) lead(v *replica.LeaderInfo) {
	if !a.m.votes.Load() && len(a.m.voterNodes()) > 1 {
		err := a.m.r.TransferLeader(a.m.ctx, replica.Transfer{Why: "this server is being demoted to a non-voter", Prepare: a.verifySuccessor})
		if err == nil {
			return
		}
		if !errors.Is(err, contract.ErrRefused) {
			a.m.log.Warn("leadership transfer failed", "error", err)
			return
		}
		if current := a.m.r.LeaderInfo(); !current.Ready || current.Term != v.Term {
			return
		}
		// There is no successor, so this server has to admit one first.
	}
	if a.changing.Acquire(a.m.ctx, 1) != nil {
		return
	}
	defer a.changing.Release(1)
	now := time.Now()
	requests := a.asking(now)
	observe := func() *quorum.Membership { return a.view(v, time.Now()) }
	rules := a.currentRules()
	rules.KeepDeparted = now.Before(a.noRemoveUntil)
	change, why := nextVerified(observe, requests, rules, a.verifyRequest)
	if change.Kind != quorum.None {
		if err := a.apply(change); err != nil {
			if errors.Is(err, errNoReadmission) {
				a.noRemoveUntil = now.Add(time.Minute)
			}
			a.m.log.Warn("could not change the raft configuration", "change", describe(change), "error", err)
			for _, s := range requests {
				why[s.ID] = err.Error()
			}
		}
	}
	a.mu.Lock()
	a.mu.why = why
	a.mu.Unlock()
}

// verifySuccessor returns contract.ErrRefused unless a voter keeps its vote. Voters that all lose theirs would otherwise pass
// leadership back and forth, and never admit the servers that replace them.
func (a *autopilot) verifySuccessor(s raft.Server) error {
	ctx, cancel := context.WithTimeout(a.m.ctx, peernet.HandshakeTimeout)
	defer cancel()
	id := string(s.ID)
	response, err := a.m.greet(ctx, peernet.NodeOf(id), string(s.Address))
	switch {
	case err != nil:
		return fmt.Errorf("%w: server %s is unreachable: %w", contract.ErrRefused, id, err)
	case !response.Voter:
		return fmt.Errorf("%w: server %s is being demoted too", contract.ErrRefused, id)
	}
	return nil
}

// nextVerified is like quorum.Next, but drops the requests that verify refuses, so that they block no other change.
// A refusal can take seconds, so the servers are observed again after it.
func nextVerified(
	observe func() *quorum.Membership, requests []quorum.Server, rules quorum.Rules, verify func(quorum.Server) error,
) (quorum.Change, map[string]string) {
	view := observe()
	view.Requests = requests
	change, why := quorum.Next(view, rules)
	if change.Request.ID == "" || change.Kind == quorum.Demote { // a server can undo its demotion
		return change, why
	}
	request := change.Request
	if err := verify(request); err != nil {
		rest := slices.DeleteFunc(slices.Clone(requests), func(s quorum.Server) bool { return s.ID == request.ID })
		change, why = nextVerified(observe, rest, rules, verify)
		why[request.ID] = err.Error()
	}
	return change, why
}

// asking returns the servers whose requests are current, and forgets the others.
func (a *autopilot) asking(now time.Time) (servers []quorum.Server) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, r := range a.mu.requests {
		if now.Sub(r.at) > max(5*time.Second, 3*a.interval) {
			delete(a.mu.requests, id)
			continue
		}
		servers = append(servers, r.server)
	}
	slices.SortFunc(servers, func(a, b quorum.Server) int { return strings.Compare(a.ID, b.ID) })
	return servers
}

// settings returns the cluster settings that were set explicitly.
func (a *autopilot) settings() map[string]string {
	if settings := a.m.opts.Settings; settings != nil {
		return settings().Set
	}
	return nil
}

// caughtUpLimits returns how long a server may be unresponsive, and how many entries it may lack, while it waits for its
// vote. The settings do not affect which servers count toward a quorum. The time is never below that of the rules: Consul's
// default of 200ms is the usual pause between two heartbeats, so a healthy server would never be promoted.
func caughtUpLimits(rules quorum.Rules, set map[string]string) (silent time.Duration, behind uint64) {
	silent, behind = rules.Answering, rules.Near
	if d, err := time.ParseDuration(set[settings.LastContactThreshold]); err == nil {
		silent = max(silent, d)
	}
	if n, err := strconv.ParseUint(set[settings.MaxTrailingLogs], 10, 64); err == nil {
		behind = n
	}
	return silent, behind
}

// currentRules applies the cluster's autopilot settings, which override this server's configuration.
func (a *autopilot) currentRules() quorum.Rules {
	rules, set := a.rules, a.settings()
	if cleanup := set[settings.CleanupDeadServers]; cleanup == "false" || cleanup == "" && a.m.opts.Timing.KeepDeadServers {
		rules.DemoteAfter = 0
	}
	if d, err := time.ParseDuration(set[settings.StabilizationTime]); err == nil {
		rules.Settle = max(d, time.Nanosecond) // even with 0s, a server must have caught up
	}
	if a.m.opts.Discovers {
		rules.Interchangeable = true
		rules.ForgetAfter = a.m.opts.ReconnectTimeout
	}
	return rules
}

// view returns what the leader knows about the servers. The caller holds a.changing.
func (a *autopilot) view(leads *replica.LeaderInfo, now time.Time) *quorum.Membership {
	if leads.Term != a.term {
		a.term, a.termStart, a.healthySince = leads.Term, now, map[string]time.Time{}
	}
	m := a.m
	v := &quorum.Membership{Self: m.r.ID(), Resigns: !m.votes.Load(), Size: m.health.state.Load().Size, Health: map[string]quorum.Health{}}
	commit := m.r.Raft().Load().CommitIndex()
	maxSilent, maxBehind := caughtUpLimits(a.rules, a.settings())
	for _, s := range m.r.Raft().Recorded() {
		id := string(s.ID)
		v.Servers = append(v.Servers, quorum.Server{ID: id, Node: peernet.NodeOf(id), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
		ack := m.r.Transport().Ack(s.ID)
		h := quorum.Health{Unheard: ack.Sent.IsZero(), Silent: now.Sub(later(ack.Sent, a.termStart)), Address: m.opts.Endpoint.Address(id)}
		if m.opts.Presence != nil && h.Silent > a.rules.Answering { // gossip visits every node of the cluster
			h.Presence = m.opts.Presence(peernet.NodeOf(id))
		}
		if commit > ack.Last {
			h.Behind = commit - ack.Last
		}
		if h.Unheard || h.Silent > maxSilent || h.Behind > maxBehind {
			delete(a.healthySince, id)
		} else if a.healthySince[id].IsZero() {
			a.healthySince[id] = now
		}
		if since := a.healthySince[id]; !since.IsZero() {
			h.CaughtUpFor = now.Sub(since)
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

// allReadmit reports whether all responding servers would readmit a former member if they led.
func (a *autopilot) allReadmit() bool {
	ctx, cancel := context.WithTimeout(a.m.ctx, peernet.HandshakeTimeout)
	defer cancel()
	// A removed server that is down would delay the change by the timeout.
	present := slices.DeleteFunc(slices.Clone(a.m.others.all()), func(s contract.Server) bool { return s.Removed != 0 })
	return !slices.ContainsFunc(a.m.greetEach(ctx, present), func(g greeting) bool { return g.err == nil && !g.Readmits })
}

// verifyRequest returns an error unless the sender of a request still runs. A server that restarts while it joins takes
// another ID, and the request of its earlier process must not displace it.
func (a *autopilot) verifyRequest(s quorum.Server) error {
	ctx, cancel := context.WithTimeout(a.m.ctx, peernet.HandshakeTimeout)
	defer cancel()
	w, err := a.m.greet(ctx, s.Node, s.Address)
	if err != nil {
		return fmt.Errorf("server %s requested to join, but is unreachable: %w", s.ID, err)
	}
	if w.ID != s.ID {
		return fmt.Errorf("%s is the address of server %s, but %s requested to join with it", s.Address, w.ID, s.ID)
	}
	return nil
}

// apply changes the raft configuration, and returns when the change is committed.
func (a *autopilot) apply(c quorum.Change) error {
	m := a.m
	if c.Kind == quorum.Remove && c.Request.ID == "" && !a.allReadmit() {
		return errNoReadmission
	}
	id, addr := raft.ServerID(c.Server.ID), raft.ServerAddress(c.Server.Address)
	var f raft.Future
	switch {
	case c.Kind == quorum.Remove:
		f = m.r.Raft().Load().RemoveServer(id, 0, changeTimeout)
	case c.Kind == quorum.Demote:
		f = m.r.Raft().Load().DemoteVoter(id, 0, changeTimeout)
	case c.Server.Voter:
		f = m.r.Raft().Load().AddVoter(id, addr, 0, changeTimeout)
	default:
		f = m.r.Raft().Load().AddNonvoter(id, addr, 0, changeTimeout)
	}
	if err := m.r.Wait(f); err != nil {
		return err
	}
	m.r.Transport().RefreshVoters() // before anything else changes
	m.log.Info("the raft configuration changed", "change", describe(c))
	return nil
}

func describe(c quorum.Change) string {
	what := map[quorum.Kind]string{quorum.Remove: "removed", quorum.Add: "added as a non-voter", quorum.Vote: "votes", quorum.Demote: "demoted to a non-voter"}
	return c.Server.ID + " " + what[c.Kind]
}

// isConfigured reports whether the local raft configuration contains this server with its intended suffrage.
func (m *Manager) isConfigured() bool {
	for _, s := range m.r.Raft().Servers() {
		if string(s.ID) == m.r.ID() {
			return (s.Suffrage == raft.Voter) == m.votes.Load()
		}
	}
	return false
}
