// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package belonging

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// Patience is how long a node's own cluster must be absent before the node follows a successor, so that a failed connection or
// lookup is repeated first. It is no evidence. It is short because the new servers call themselves healthy meanwhile.
const Patience = 10 * time.Second

// successor decides for a node that remembers a cluster. A successor appears only after that cluster has stopped serving. One that
// ran beside it is a neighbour, even if it is a copy from a backup, or has the same names.
func (n *Node) successor(clusters []cluster, responses []Response) Verdict {
	if own := slices.IndexFunc(clusters, func(c cluster) bool { return c.id() == n.Former.ID }); own >= 0 {
		return clusters[own].accept(SameID)
	}
	if n.Former.Redirected {
		verdict := n.first(clusters, responses)
		if verdict.Evidence != None {
			verdict.Evidence = Redirected
		}
		return verdict
	}

	evidence := Continues
	found := filter(clusters, func(c cluster) bool { return n.isContinuedBy(c) || n.hasYieldedTo(c, responses) })
	if len(found) == 0 {
		evidence = InPlace
		found = filter(clusters, func(c cluster) bool { return n.isOlderThan(c) && n.isReplacedBy(c) })
	}
	switch {
	case len(found) == 0:
		return clusters[0].doubt("it is neither a restore of this node's cluster, nor a new cluster in the place of most of its servers")
	case len(found) > 1:
		return found[0].doubt("the cluster at " + found[1][0].Address + " has the same evidence of replacing this node's cluster")
	case n.Former.Absent < Patience:
		return found[0].doubt("this node waits for its own servers for " + Patience.String() + " before it follows that cluster")
	}
	return found[0].accept(evidence)
}

func filter(clusters []cluster, keep func(cluster) bool) []cluster {
	return slices.DeleteFunc(slices.Clone(clusters), func(c cluster) bool { return !keep(c) })
}

// isContinuedBy reports whether a cluster has taken over from the node's, since that last served.
func (n *Node) isContinuedBy(c cluster) bool {
	isFormer := func(p api.Predecessor) bool { return p.ClusterID == n.Former.ID && p.At.After(n.Former.ServedAt) }
	return slices.ContainsFunc(c, func(r *Response) bool { return slices.ContainsFunc(r.Origin.Predecessors, isFormer) })
}

// hasYieldedTo reports whether the node's server has stopped serving a second cluster for another one.
func (n *Node) hasYieldedTo(c cluster, responses []Response) bool {
	return slices.ContainsFunc(responses, func(r Response) bool { return r.ClusterID == n.Former.ID && r.Origin.YieldsTo == c.id() })
}

// isOlderThan reports whether a cluster is known to have been bootstrapped since the node's last served.
func (n *Node) isOlderThan(c cluster) bool {
	return slices.ContainsFunc(c, func(r *Response) bool { return r.Origin.BootstrappedAt.After(n.Former.ServedAt) })
}

// isReplacedBy reports whether the servers of a cluster stand in the place of most of those that the node remembers. If the node's
// configuration leads to that cluster, a server's address or its name marks its place. Otherwise it needs both, and so does an only
// server.
func (n *Node) isReplacedBy(c cluster) bool {
	former := n.Former.Servers
	configured := slices.ContainsFunc(c, func(r *Response) bool { return slices.Contains(n.Configured, r.Address) })
	needsBoth := !configured || len(former) == 1
	replacements := map[string]bool{} // by name, because a server may respond at several addresses
	for _, r := range c {
		replaces := func(s contract.Server) bool {
			address := r.Address == s.Address
			name := r.Name == s.Name && hasOwnName(s)
			if needsBoth {
				return address && name
			}
			return address || name
		}
		if slices.ContainsFunc(former, replaces) {
			replacements[r.Name] = true
		}
	}
	return 2*len(replacements) > len(former)
}
