// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// restoreVoteFloor asks the other servers about their logs and what they remember of this one, and restricts this server's
// part in elections accordingly (rollcall.go). It returns when the floor is final.
func (m *Manager) restoreVoteFloor(ctx context.Context) {
	if m.r.VoteFloor().Known() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call := newRollCall(m.node, time.Now(), m.opts.Timing.HeartbeatTimeout)
	greetings := make(chan greeting) // from keepGreeting; never closed
	greeted := map[string]bool{}
	tick := time.NewTicker(minRetry)
	defer tick.Stop()
	for {
		for _, s := range m.others.all() { // the list may grow
			if !greeted[s.Name] {
				greeted[s.Name] = true
				m.r.Spawn(func() { m.keepGreeting(ctx, s.Name, greetings) })
			}
		}
		select {
		case g := <-greetings:
			if g.Replaced != "" {
				m.replacedBy(g.Replaced)
				return
			}
			call.record(g)
		case h := <-m.hellos:
			call.overhear(h)
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if m.updateVoteFloor(call) {
			return
		}
	}
}

// keepGreeting sends the result of each hello to a node until ctx is done. Each node has its own goroutine, so that an
// unreachable one delays no other's response.
func (m *Manager) keepGreeting(ctx context.Context, node string, results chan<- greeting) {
	slowest := min(m.opts.Timing.HeartbeatTimeout/4, maxRetry) // well before the first campaign of a node that returns
	for delay := time.Duration(0); retry.Sleep(ctx, delay); delay = min(max(2*delay, minRetry), slowest) {
		others := m.others.all()
		i := slices.IndexFunc(others, func(s contract.Server) bool { return s.Name == node })
		if i < 0 {
			continue
		}
		bound, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
		w, err := m.greet(bound, node, others[i].Address)
		cancel()
		select {
		case results <- greeting{others[i], w, err}:
		case <-ctx.Done():
			return
		}
	}
}

// updateVoteFloor applies the roll call's current decision, and reports whether it is final.
func (m *Manager) updateVoteFloor(call *rollCall) bool {
	own := logReport{last: m.r.Raft().LastPosition(), voters: m.voterNodes()}
	d := call.decide(time.Now(), own, m.r.Status().CaughtUp)
	if !d.open {
		return false
	}
	if len(d.absent) > 0 && !m.r.VoteFloor().Known() {
		m.log.Warn("some voters did not return in time: this server now takes part in elections without them", "voters", d.absent)
	}
	m.r.VoteFloor().Set(d.floor, call.term)
	if d.final && own.last.Before(d.floor) {
		m.reportWaiting(fmt.Sprintf("this store is an outdated copy: it ends at entry %v, but the server acknowledged entry %v. "+
			"It does not vote for candidates with a shorter log", own.last, d.floor))
	}
	return d.final
}

// isMajority reports whether nodes include more than half of voters.
func isMajority(nodes, voters []string) bool {
	count := 0
	for _, v := range voters {
		if slices.Contains(nodes, v) {
			count++
		}
	}
	return 2*count > len(voters)
}

// voterNodes returns the node names of the voters in the latest raft configuration.
func (m *Manager) voterNodes() (nodes []string) {
	for _, s := range m.r.Raft().Servers() {
		if s.Suffrage == raft.Voter {
			nodes = append(nodes, peernet.NodeOf(string(s.ID)))
		}
	}
	return nodes
}
