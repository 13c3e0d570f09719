// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package belonging

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Patience is how long a node's searches must miss its own cluster before it follows a successor, so that a failed connection or
// lookup is repeated first. It is no evidence. It is short because the new servers call themselves healthy meanwhile.
const Patience = 5 * time.Second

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

	if first := filter(clusters, func(c cluster) bool { return n.hasYieldedTo(c, responses) }); len(first) == 1 {
		return first[0].accept(Continues) // an abandoned second cluster never serves again, so there is nothing to wait for
	}

	evidence := Continues
	found := filter(clusters, func(c cluster) bool { return n.isRestoredIn(c, responses) })
	if len(found) == 0 {
		evidence = InPlace
		found = filter(clusters, func(c cluster) bool { return n.isNew(c) && n.isReplacedBy(c) })
	}
	switch {
	case len(found) == 0:
		return clusters[0].doubt("it is neither a restore of this node's cluster, nor a new cluster in the place of most of its servers")
	case len(found) > 1:
		return found[0].doubt("the cluster at " + found[1][0].Address + " has the same evidence of replacing this node's cluster")
	case n.Former.Absent < Patience:
		verdict := found[0].doubt("this node waits for its own servers for " + Patience.String() + " before it follows that cluster")
		verdict.Pending = true
		return verdict
	}
	return found[0].accept(evidence)
}

func filter(clusters []cluster, keep func(cluster) bool) []cluster {
	return slices.DeleteFunc(slices.Clone(clusters), func(c cluster) bool { return !keep(c) })
}

// isRestoredIn reports whether a cluster has restored a backup of the node's, since that last served.
func (n *Node) isRestoredIn(c cluster, responses []Response) bool {
	continues := func(p api.Predecessor) bool {
		switch {
		case p.ClusterID != n.Former.ID:
			return false
		case p.At.Before(n.Former.WatchedSince) && n.restsOnOneAddress(c, responses): // it may be a test copy from while the node was off
			return false
		}
		return n.isSinceServed(p.At)
	}
	return slices.ContainsFunc(c, func(r *Response) bool { return slices.ContainsFunc(r.Origin.Predecessors, continues) })
}

// isSinceServed reports whether a time is known to be after the node was last served.
func (n *Node) isSinceServed(t time.Time) bool {
	return !n.Former.ServedAt.IsZero() && t.After(n.Former.ServedAt)
}

// hasYieldedTo reports whether the node's server has stopped serving a second cluster for another one.
func (n *Node) hasYieldedTo(c cluster, responses []Response) bool {
	isQuarantined := func(r Response) bool { return r.ClusterID == n.Former.ID && r.Origin.YieldsTo == c.id() }
	hasRejoined := func(p api.Predecessor) bool { return p.ClusterID == n.Former.ID && p.Node != "" }
	return slices.ContainsFunc(responses, isQuarantined) ||
		slices.ContainsFunc(c, func(r *Response) bool { return slices.ContainsFunc(r.Origin.Predecessors, hasRejoined) })
}

// isNew reports whether a cluster is known to have been bootstrapped since the node's last served.
func (n *Node) isNew(c cluster) bool {
	return slices.ContainsFunc(c, func(r *Response) bool { return n.isSinceServed(r.Origin.BootstrappedAt) })
}

// isReplacedBy reports whether the servers of a cluster stand in the place of most of those that the node remembers. If the node's
// configuration leads to that cluster, a server's address or its name marks its place. Otherwise it needs both, and so does an only
// server.
func (n *Node) isReplacedBy(c cluster) bool {
	former := n.Former.Servers
	configured := slices.ContainsFunc(c, func(r *Response) bool { return slices.Contains(n.Configured, r.Address) })
	needsBoth := !configured || len(former) == 1
	// Both are counted, because a new server may respond at several addresses, or have one server's name and another's address.
	replaced, replacing := map[string]bool{}, map[string]bool{}
	for _, r := range c {
		for _, s := range former {
			address := r.Address == s.Address
			name := r.Name == s.Name && hasOwnName(s)
			if (address && name) || (!needsBoth && (address || name)) {
				replaced[s.Address], replacing[r.Name] = true, true
			}
		}
	}
	return 2*min(len(replaced), len(replacing)) > len(former)
}
