// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Only the first election after a session's last renewal restarts its TTL. A new leader starts a replicated idle timer for
// every session that has none, and records in the log how long it has led. A later leader deducts that from the TTL. The
// same holds for the time that a node has been unresponsive.
//
// Invariant: no accepted renewal of a session arrived after its running timer was started. So the first renewal after an election
// stops the timer with a command, and the others write nothing.

const (
	// A leader records how long it has led after minRecordInterval, and then whenever that time has grown by 1/recordFraction.
	// An election therefore loses at most that fraction. This takes about 50 log entries for a minute, and 110 for a day.
	minRecordInterval = 100 * time.Millisecond
	recordFraction    = 8
)

// runIdleTimers starts and advances the idle timers for one term. It returns once no timer runs.
func (m *Manager) runIdleTimers(ctx context.Context, l feature.Leader, since time.Time) {
	state := m.replica.State()
	sessions := state.Sessions("")
	for hasTTL := slices.ContainsFunc(sessions, func(s kv.Session) bool { return s.TTLValue > 0 }); hasTTL; {
		if l.Propose(ctx, kv.StartIdleSessions()) == nil {
			break
		}
		if !sleep(ctx, minRecordInterval) {
			return
		}
	}
	nodes := watchedNodes(sessions)
	for recorded := time.Now(); sleep(ctx, max(minRecordInterval, time.Since(since)/recordFraction)); {
		timers, now := state.IdleTimers(), time.Now()
		maps.DeleteFunc(nodes, func(node string, _ bool) bool { return m.lastSeen(l, node).After(since) })
		cmds := nodeTimers(timers.Nodes(), nodes)
		if timers.Running() {
			// Advance the timers first, so that the elapsed time does not count for a timer that starts in this entry.
			cmds = slices.Insert(cmds, 0, kv.AdvanceIdle(now.Sub(recorded)))
		}
		if len(cmds) == 0 {
			return
		}
		recorded = now // even after an error, because the entry may still be committed
		if err := l.Propose(ctx, cmds...); err != nil {
			m.log.Debug("could not advance the idle timers of sessions", "error", err)
		}
		if now.Sub(since) > contract.FailAfter+checkInterval { // the sessions of those nodes have expired
			clear(nodes)
		}
	}
}

// watchedNodes returns the nodes whose failure invalidates one of the sessions.
func watchedNodes(sessions []kv.Session) map[string]bool {
	nodes := map[string]bool{}
	for i := range sessions {
		if slices.Contains(sessions[i].NodeChecks, contract.SerfHealth) {
			nodes[sessions[i].Node] = true
		}
	}
	return nodes
}

// nodeTimers returns the commands that start the timers of the unseen nodes and stop those of all other nodes.
func nodeTimers(running map[string]time.Duration, unseen map[string]bool) (cmds []kv.Command) {
	for node := range running {
		if !unseen[node] {
			cmds = append(cmds, kv.StopIdleNode(node))
		}
	}
	for node := range unseen {
		if _, ok := running[node]; !ok {
			cmds = append(cmds, kv.StartIdleNode(node))
		}
	}
	return cmds
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
