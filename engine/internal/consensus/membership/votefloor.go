// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// droppedTailGrace is the length of the grace period after a dropped batch, in heartbeat timeouts.
const droppedTailGrace = 5

// restoreVoteFloor asks the other servers what they remember of this one, until a majority of the voters has responded.
//
// If the log has dropped an incomplete last batch, that batch was almost certainly never acknowledged, but the disk may
// instead have lost part of an acknowledged one. The server therefore waits up to one grace period for all voters. For
// a second grace period, it votes only for logs as long as the longest one reported. Both are limited, because after a
// power failure any majority must be able to elect a leader.
func (m *Manager) restoreVoteFloor(ctx context.Context) {
	var graceEnd time.Time
	grace := droppedTailGrace * m.opts.Timing.HeartbeatTimeout
	if tail, dropped := walstore.ReadDroppedTail(m.r.Log()); dropped {
		m.log.Warn("the log ended with an incomplete write, which was removed", "file", tail.Path, "first_index", tail.First)
		graceEnd = time.Now().Add(grace)
		defer m.forgetDroppedTail(ctx)
	}
	// What a server has reported remains true if it stops responding.
	var (
		acked, longest lineage.Position
		term           uint64
	)
	for delay := minRetry; !m.r.VoteFloor().Known(); delay = min(2*delay, maxRetry) {
		bound, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
		greetings := m.greetAll(bound)
		cancel()
		responded := []string{m.node}
		// The membership may have changed while this server was down, so that only a newer one has a live majority.
		memberships := [][]string{m.voterNodes()}
		last := m.r.Raft().LastPosition()
		for _, g := range greetings {
			if g.Replaced != "" {
				m.replacedBy(g.Replaced)
				return
			}
			if g.err != nil && !errors.Is(g.err, peernet.ErrRejected) { // the first release refuses a hello, but is running
				continue
			}
			responded = append(responded, g.server.Name)
			if last.Before(g.lineagePeer().Last) {
				memberships = append(memberships, g.Voters)
			}
			if at := (lineage.Position{Term: g.AckedTerm, Index: g.Acked}); acked.Before(at) {
				acked = at
			}
			if at := g.lineagePeer().Last; longest.Before(at) && slices.Contains(memberships[0], g.server.Name) {
				longest = at
			}
			term = max(term, g.Term)
		}
		inGrace := time.Now().Before(graceEnd)
		missing := slices.ContainsFunc(memberships[0], func(voter string) bool { return !slices.Contains(responded, voter) })
		if (!inGrace || !missing) && slices.ContainsFunc(memberships, func(voters []string) bool { return isMajority(responded, voters) }) {
			if !graceEnd.IsZero() && last.Before(longest) && acked.Before(longest) {
				m.r.VoteFloor().Set(longest, term)
				if !retry.Sleep(ctx, grace) {
					return
				}
			}
			m.r.VoteFloor().Set(acked, term)
			if last.Before(acked) {
				m.reportWaiting(fmt.Sprintf("this store is an outdated copy: it ends at entry %v, but the server acknowledged entry %v. It does not vote for candidates with a shorter log", last, acked))
			}
			return
		}
		if !retry.Sleep(ctx, delay) {
			return
		}
	}
}

// forgetDroppedTail deletes the record of a dropped batch once the server has caught up with a leader.
func (m *Manager) forgetDroppedTail(ctx context.Context) {
	for !m.r.Status().CaughtUp {
		if !retry.Sleep(ctx, maxRetry) {
			return
		}
	}
	if err := m.r.Log().Set([]byte(walstore.KeyDroppedTail), nil); err != nil {
		m.log.Warn("could not delete the record of an incomplete write: the next start waits for all servers again", "error", err)
	}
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
