// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/beat"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/readiness"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A leader keeps its lease as long as its heartbeats are acknowledged, even if its links lose large packets or the others
// cannot connect to it. The servers are then not ready, so load balancers send no write that could reveal the fault. The
// leader therefore acts on the probes of package peernet, and transfers leadership to a server with working links.

const (
	linkCheckInterval = 250 * time.Millisecond
	// badLinksFor is how long the links must fail before the first transfer, which gives tunnels time to replace them.
	badLinksFor = time.Second
	// The pause between transfers doubles from minLinkBackoff to maxLinkBackoff. It starts over once maxLinkBackoff has
	// passed without a transfer.
	minLinkBackoff = 2 * time.Second
	maxLinkBackoff = time.Minute
)

// otherVoters returns the other voters as this server, the leader, reaches them.
func (r *Replica) otherVoters() (all readiness.Voters) {
	commit := r.raft.CommitIndex()
	for _, s := range r.running.Servers() {
		if s.Suffrage != raft.Voter || string(s.ID) == r.id {
			continue
		}
		link, ack := r.opts.Endpoint.Link(string(s.ID)), r.trans.Ack(s.ID)
		all = append(all, readiness.Voter{
			ID: string(s.ID), Sends: link.Sends(), LosesLarge: link.Fault == peernet.LargePacketLoss, Returns: !link.NoReturn,
			Successor: link.Connected && ack.Last >= commit && time.Since(ack.Sent) < r.contactTimeout(),
		})
	}
	return all
}

// cannotCommit returns why this server, the leader, cannot commit writes, or nil. It does not block.
func (r *Replica) cannotCommit() error {
	if ids := r.otherVoters().Blocking(); len(ids) > 0 {
		return fmt.Errorf("large packets are lost on the links from %s to %s", r.opts.Node, nodeNames(ids))
	}
	return r.NoProgress()
}

func nodeNames(ids []string) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = peernet.NodeOf(id)
	}
	return strings.Join(names, ", ")
}

// watchLinks transfers leadership while a majority cannot write through this server, until the replica stops.
func (r *Replica) watchLinks() {
	var tried time.Time
	for good, backoff := time.Now(), time.Duration(0); ; {
		select {
		case <-beat.Next(linkCheckInterval):
		case <-r.ctx.Done():
			return
		}
		to, better := "", false
		// No successor could catch up with entries that do not arrive. The watchdog makes the leader step down in that case.
		if wait, _ := r.Uncommitted(); r.view.Load().Ready && wait < r.opts.Timing.ElectionTimeout {
			to, better = r.otherVoters().BetterLeader()
		}
		if !better {
			if good = time.Now(); time.Since(tried) > maxLinkBackoff {
				backoff = 0
			}
			continue
		}
		if time.Since(good) < badLinksFor || time.Since(tried) < backoff {
			continue
		}
		if err := r.TransferLeader(r.ctx, Transfer{To: to, Why: "the network links between this server and a majority fail"}); err != nil {
			r.log.Warn("could not transfer leadership to a server with working links", "to", to, "error", err)
		}
		tried, backoff = time.Now(), min(max(2*backoff, minLinkBackoff), maxLinkBackoff)
	}
}
