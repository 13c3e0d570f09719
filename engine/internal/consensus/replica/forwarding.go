// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Heartbeats arrive on a connection that the leader has dialed, so they do not show whether the connection that carries
// this server's writes works. A follower therefore probes that connection, which also opens it before the first write.

const (
	// probeInterval is the time between two probes of the leader.
	probeInterval = 500 * time.Millisecond
	// minForwardTimeout is the least time without data from the leader after which a follower is not ready.
	minForwardTimeout = 3 * time.Second
	// resetGrace is how long a connection may stay unresponsive beyond the forward timeout before it is replaced. The sum
	// of the two must fit into the retry window.
	resetGrace = 2 * time.Second
)

// forwarding is what a follower knows about its connection to a leader. It is immutable.
type forwarding struct {
	leaderInfo   *LeaderInfo
	heard        time.Time // when data last arrived; zero if none has under this leader
	cannotCommit error     // as the leader last reported
}

func (r *Replica) forwardTimeout() time.Duration { return max(minForwardTimeout, r.contactTimeout()) }

// cannotForward returns why a write that is forwarded to the leader of v would fail, or nil.
func (r *Replica) cannotForward(v *LeaderInfo) error {
	f, leader := r.fresh.forwarding.Load(), peernet.NodeOf(v.ID)
	switch {
	case r.opts.Endpoint.Link(v.ID).Fault == peernet.LargePacketLoss:
		return fmt.Errorf("large packets between this server and %s, the leader, are lost", leader)
	case f == nil || !f.leaderInfo.sameLeader(v) || time.Since(f.heard) > r.forwardTimeout():
		return fmt.Errorf("this server cannot forward requests to %s, the leader", leader)
	case f.cannotCommit != nil:
		return fmt.Errorf("%s, the leader, cannot commit writes: %w", leader, f.cannotCommit)
	}
	return nil
}

// watchForwarding probes each leader other than this server, until the replica stops.
func (r *Replica) watchForwarding() {
	for r.ctx.Err() == nil {
		v := r.leaderInfo.Load()
		ctx, cancel := r.while(r.ctx, v.sameLeader)
		if v.Addr != "" && !v.Self {
			if link := r.link(v.Peer()); link != nil {
				r.probeLeader(ctx, v, link)
			}
		}
		<-ctx.Done()
		cancel()
	}
}

// probeLeader keeps one probe in flight until ctx is done, and replaces a connection that has become silent. Any data counts
// as a response, because a probe may wait behind many writes.
func (r *Replica) probeLeader(ctx context.Context, v *LeaderInfo, link *forward.Link) {
	f, reads := forwarding{leaderInfo: v}, link.Reads()
	quiet := time.Now() // since the last data or reset
	observe := func() {
		if n := link.Reads(); n != reads {
			reads, f.heard, quiet = n, time.Now(), time.Now()
		}
		r.fresh.forwarding.Store(new(f))
	}
	for ctx.Err() == nil {
		c := r.calls.Probe(probeInterval)
		id, err := link.Send(c)
		for waiting := err == nil; waiting; {
			select {
			case <-c.Done:
				waiting, f.cannotCommit = false, c.Reply.CannotCommit()
			case <-c.Deadline.C:
				c.Deadline.Reset(probeInterval)
				if observe(); time.Since(quiet) >= r.forwardTimeout()+resetGrace {
					r.log.Warn("the leader does not respond to forwarded requests: reconnecting", "leader", v.ID)
					link.Reset()
					quiet = time.Now()
				}
			case <-ctx.Done():
				link.Forget(id)
				c.Deadline.Stop()
				return
			}
		}
		c.Release()
		observe()
		retry.Sleep(ctx, alignedtick.Until(probeInterval))
	}
}
