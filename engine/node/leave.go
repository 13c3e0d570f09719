// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
)

// ErrStays: the cluster cannot do without the vote of a server that wants to leave.
var ErrStays = errors.New("the server keeps its vote")

// leaveEvery is how often a server that leaves asks for its answer.
const leaveEvery = 50 * time.Millisecond

// Leave has the node leave its cluster for a while: its servers give up their votes, and the other nodes hear that it goes
// on purpose. Its stores stay what they are. When it starts again its servers ask for their votes, and get them when they have
// caught up.
//
// Where fewer than three votes would be left a server keeps its own, and ErrStays says so: a cluster whose servers all
// leave at once would find no leader again. The node leaves the gossip all the same. Shutdown comes next; Leave is over with ctx
// at the latest.
func (n *Node) Leave(ctx context.Context) error {
	n.leaving.Store(true)
	var errs []error
	for _, s := range n.ordered {
		if err := s.resign(ctx); err != nil {
			errs = append(errs, fmt.Errorf("partition %q: %w", s.name, err))
		}
	}
	if pool := n.gossip.Load(); pool != nil {
		if err := pool.Leave(ctx); err != nil {
			n.log.Warn("not all nodes have heard that this one leaves: they will take it for one that failed", "error", err)
		}
	}
	return errors.Join(errs...)
}

// resign gives up the server's vote. The leader takes it (members.go); who leads hands over first.
func (p *partition) resign(ctx context.Context) error {
	if p.running.Load() == nil || !p.votes.Load() {
		return nil
	}
	voters := 0
	for _, s := range p.running.Servers() {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	if voters <= 1 {
		return fmt.Errorf("%w: no other one has any", ErrStays)
	}
	if voters <= quorum.LeastVoters { // known without asking, also where nobody leads
		return fmt.Errorf("%w: without it %d would be left, and %d are the least that survive a loss", ErrStays, voters-1, quorum.LeastVoters)
	}
	p.leaving.Store(true)
	p.votes.Store(false)
	tick := time.NewTicker(leaveEvery)
	defer tick.Stop()
	for !p.placed() {
		if why := p.mayResign(ctx); why != "" {
			p.votes.Store(true)
			return fmt.Errorf("%w: %s", ErrStays, why)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: no leader took it in time (%w)", ErrStays, ctx.Err())
		case <-p.stopped:
			return contract.ErrStopping
		}
	}
	p.log.Info("this server has given up its vote, and gets it back when it is back")
	return nil
}

// mayResign asks the leader; it returns why not.
func (p *partition) mayResign(ctx context.Context) string {
	v := p.view.Load()
	if v.self || v.addr == "" {
		return ""
	}
	w, err := p.ask(ctx, peernet.NodeOf(v.id), v.addr, p.hello())
	if err != nil || !w.Leads {
		return ""
	}
	return w.Why
}
