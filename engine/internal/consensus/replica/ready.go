// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// maxReadyLag is how many committed entries a ready follower may lack.
const maxReadyLag = 1024

// Ready returns nil if the replica can serve reads and writes, and otherwise the reason. It does not block.
func (r *Replica) Ready() error {
	if err := r.inService(); err != nil {
		return err
	}
	v := r.leaderInfo.Load()
	switch {
	case v.Addr == "" || time.Since(r.fresh.contact.Last()) > r.contactTimeout():
		return fmt.Errorf("%w: partition %q has no leader", contract.ErrNotReady, r.name)
	case !r.fresh.caughtUp.Load():
		return r.errCatchingUp()
	}
	if err := r.cannotWrite(v); err != nil {
		return fmt.Errorf("%w: partition %q: %w", contract.ErrNotReady, r.name, err)
	}
	if r.trans.Leader().Commit > r.running.Applied()+maxReadyLag || time.Since(r.fresh.current.Last()) >= r.leaderLossTimeout() {
		return r.withCondition(fmt.Errorf("%w: partition %q lags behind its leader", contract.ErrNotReady, r.name))
	}
	return nil
}

// contactTimeout is how long a ready server may go without contact with its leader.
func (r *Replica) contactTimeout() time.Duration {
	return 2 * (r.opts.Timing.HeartbeatTimeout + contactInterval)
}

// cannotWrite returns why a write through this server would fail although there is a leader, or nil.
func (r *Replica) cannotWrite(v *LeaderInfo) error {
	if v.Self {
		return r.cannotCommit()
	}
	return r.cannotForward(v)
}

// serving returns nil if the replica may serve a request for data. Requests other than stale reads go to the
// leader, so they do not need the local state.
func (r *Replica) serving(ctx context.Context, c contract.Consistency) error {
	if acls := r.opts.Default; acls != nil && acls.quarantined.Load() != nil {
		return acls.inService() // this node would not learn that ACLs were enabled
	}
	if c == contract.Stale {
		return r.readable(ctx)
	}
	return r.inService()
}

// Readable implements feature.Replica.
func (r *Replica) Readable(ctx context.Context) error { return r.serving(ctx, contract.Stale) }

// Await implements feature.Replica.
func (r *Replica) Await(ctx context.Context, met func() bool) error {
	return r.awaitState(ctx, r.opts.RetryWindow, met)
}

// AfterLeaderLoss calls f once the replica has had no current leader for longer than an election takes, like context.AfterFunc.
func (r *Replica) AfterLeaderLoss(f func()) (stop func() bool) { return r.fresh.current.AfterLoss(f) }

// AfterOutOfService calls f once the replica has failed or is quarantined, like context.AfterFunc.
func (r *Replica) AfterOutOfService(f func()) (stop func() bool) {
	return context.AfterFunc(r.fresh.outOfService, f)
}

// leaderLossTimeout is longer than an election: followers notice a failure within three heartbeat timeouts, and a
// split vote costs up to two election timeouts. The lower bound is for timeouts so short that disk latency dominates.
func (r *Replica) leaderLossTimeout() time.Duration {
	t := &r.opts.Timing
	return max(3*(t.HeartbeatTimeout+t.ElectionTimeout), min(r.opts.RetryWindow, 5*time.Second))
}

// readWindow is how long a read waits for a leader. Consul's lock client repeats a failed watch as a consistent read
// several times before it reports the lock as lost, so for consistent reads, the time that the node has already been
// without a leader is deducted.
func (r *Replica) readWindow(c contract.Consistency) time.Duration {
	if c != contract.Consistent || r.leaderInfo.Load().Addr != "" {
		return r.opts.RetryWindow
	}
	last := r.fresh.contact.Last()
	if last.IsZero() {
		return r.opts.RetryWindow
	}
	return min(r.opts.RetryWindow, max(shortWait, max(r.opts.RetryWindow, r.leaderLossTimeout())-time.Since(last)))
}
