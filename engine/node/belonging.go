// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A doubtedClaim is a claim that this server has not followed.
type doubtedClaim struct {
	belonging.Verdict
	at time.Time
}

// doubtTime is how long the status reports a doubtedClaim. A cluster that misses a server calls several times in that time.
const doubtTime = time.Minute

// clusterOrigin returns what tells client nodes whether this cluster has replaced theirs.
func (n *Node) clusterOrigin() api.Origin {
	origin := n.timeline.Origin(n.cfg.ClusterID)
	origin.YieldsTo = n.partitions[0].hashes.YieldsTo()
	return origin
}

// clusterAddresses returns those at which a new client node may have been told to find this cluster.
func (n *Node) clusterAddresses() []string {
	servers := n.partitions[0].members.Servers()
	// The address of a removed server is likely to be another machine's by now.
	all := slices.DeleteFunc(slices.Clone(n.front.Configured()), func(address string) bool {
		return slices.ContainsFunc(servers, func(s Server) bool { return s.Address == address && s.Removed != 0 })
	})
	for _, s := range servers {
		if s.Removed == 0 {
			all = append(all, s.Address)
		}
	}
	return all
}

// claimProblems reports a claim that this server has recently followed, and one that it does not follow.
func (n *Node) claimProblems(now time.Time) (found []api.Problem) {
	var move belonging.Move
	for _, p := range n.timeline.Origin(n.cfg.ClusterID).Predecessors {
		if p.Node == n.cfg.Node {
			move = belonging.Move{From: p.ClusterID, At: p.At, Because: belonging.Member}
		}
	}
	found = move.Problems(now)
	if claim := n.doubtedClaim.Load(); claim != nil && now.Sub(claim.at) < doubtTime {
		found = append(found, api.Problem{
			Kind: string(health.OtherCluster), What: "another cluster has a member with this server's name and address", Why: claim.Why,
			Next: fmt.Sprintf("If this server is that member and has lost its disk, it leads a second cluster: stop it, move the contents of %s elsewhere, "+
				"add %s to retry_join, and start it. Otherwise this server is not affected. The calls end once that cluster has replaced its member, and its reconnect_timeout has passed",
				n.cfg.Stores[0].Path, claim.Address),
		})
	}
	return found
}
