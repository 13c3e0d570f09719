// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// recall asks the other servers what they remember of this one, until a majority of the voters has responded.
func (p *partition) recall(ctx context.Context) {
	for delay := beginEvery; !p.promise.Known(); delay = min(2*delay, beginRarely) {
		bound, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
		greetings := p.greetAll(bound)
		cancel()
		responded, acked, term := []string{p.node}, lineage.Position{}, uint64(0)
		// The membership may have changed while this server was down, so that only a newer one has a live majority.
		memberships := [][]string{p.voterNodes()}
		last := p.running.LastPosition()
		for _, g := range greetings {
			if g.Replaced != "" {
				p.replacedBy(g.Replaced)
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
			term = max(term, g.Term)
		}
		if slices.ContainsFunc(memberships, func(voters []string) bool { return isMajority(responded, voters) }) {
			p.promise.Set(acked, term)
			if last.Before(acked) {
				p.waits(fmt.Sprintf("this store is an older copy: it ends at entry %v, and the server acknowledged entry %v. It votes for nobody who has less", last, acked))
			}
			return
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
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
func (p *partition) voterNodes() (nodes []string) {
	for _, s := range p.running.Servers() {
		if s.Suffrage == raft.Voter {
			nodes = append(nodes, peernet.NodeOf(string(s.ID)))
		}
	}
	return nodes
}
