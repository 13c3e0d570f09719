// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var (
	_ httpapi.ReadinessReporter = (*Node)(nil)
	_ httpapi.Replica           = (*Node)(nil)
)

// maxReadyLag is how many committed entries a ready follower may lack.
const maxReadyLag = 1024

// Ready implements httpapi.ReadinessReporter.
func (n *Node) Ready() error {
	if n.leaving.Load() {
		return fmt.Errorf("%w: it is leaving the cluster", contract.ErrNotReady)
	}
	for _, s := range n.ordered {
		p := s
		if err := p.inService(); err != nil {
			return err
		}
		switch {
		case p.view.Load().addr == "" || time.Since(p.fresh.contact.Last()) > 2*(n.cfg.Timing.HeartbeatTimeout+contactInterval):
			return fmt.Errorf("%w: partition %q has no leader, or cannot store its entries", contract.ErrNotReady, p.name)
		case !p.fresh.caughtUp.Load():
			return p.errCatchingUp()
		case p.trans.Leader().Commit > p.running.Applied()+maxReadyLag, time.Since(p.fresh.current.Last()) >= n.cfg.leaderLossTimeout():
			return fmt.Errorf("%w: partition %q lags behind its leader", contract.ErrNotReady, p.name)
		}
	}
	return nil
}

// serving returns the named partition if it may serve a request for data. Requests other than stale reads go to the
// leader, so they do not need the local state.
func (n *Node) serving(ctx context.Context, name string, c contract.Consistency) (*partition, error) {
	p, err := n.partition(name)
	if err != nil {
		return nil, err
	}
	if acls := n.partitions[PartitionName(0)]; acls.quarantined.Load() != nil {
		return p, acls.inService() // this node would not learn that ACLs were enabled
	}
	if c == contract.Stale {
		return p, p.readable(ctx)
	}
	return p, p.inService()
}

// requireLevel returns contract.ErrLevel if the cluster's level does not allow op. Levels only rise, so the local state is
// enough to allow an operation. To refuse one it must be as recent as the leader's.
func (n *Node) requireLevel(ctx context.Context, p *partition, op kv.Op, c contract.Consistency) error {
	if err := contract.CheckLevel(p.machine, op); err == nil || c == contract.Stale {
		return err
	}
	start := time.Now()
	var level uint64 // 0 if the leader's version does not report it
	err := p.atLeader(ctx, n.cfg.RetryWindow, func() error {
		if !p.view.Load().ready {
			return contract.ErrNotLeader
		}
		return nil
	}, func(ctx context.Context, leader peernet.Peer) error {
		w, err := p.greet(ctx, peernet.NodeOf(leader.ID), leader.Addr)
		if !w.Leads && !errors.Is(err, peernet.ErrRejected) { // the first release refuses every hello
			return contract.ErrNotLeader
		}
		level = w.ActiveLevel
		return nil
	})
	if err != nil || level >= op.Level() {
		return err
	}
	if err := p.awaitState(ctx, n.cfg.RetryWindow-time.Since(start), p.fresh.caughtUp.Load); err != nil {
		return err
	}
	return contract.CheckLevel(p.machine, op)
}

// readWindow is how long a read waits for a leader. Consul's lock client repeats a failed watch as a consistent read
// several times before it reports the lock as lost, so the time that the node has been without a leader counts for those.
func (n *Node) readWindow(p *partition, c contract.Consistency) time.Duration {
	if c != contract.Consistent || p.view.Load().addr != "" {
		return n.cfg.RetryWindow
	}
	last := p.fresh.contact.Last()
	if last.IsZero() {
		return n.cfg.RetryWindow
	}
	return min(n.cfg.RetryWindow, max(briefWait, max(n.cfg.RetryWindow, n.cfg.leaderLossTimeout())-time.Since(last)))
}

// AfterLeaderLoss implements httpapi.Replica.
func (n *Node) AfterLeaderLoss(partition string, f func()) (stop func() bool) {
	p, err := n.partition(partition)
	if err != nil {
		return func() bool { return true }
	}
	return p.fresh.current.AfterLoss(f)
}

// Readable implements httpapi.Replica.
func (n *Node) Readable(ctx context.Context) error { return n.partitions["default"].readable(ctx) }
