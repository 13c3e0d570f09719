// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package belonging

import "slices"

// claimant decides for a server that is alone in its cluster, and that the leaders of other clusters have as a member. It may
// have lost its disk, and bootstrapped a second cluster in its former place. It may also be a stranger that has got the address of a
// lost server, so something besides the address must connect the two.
func (n *Node) claimant(clusters []cluster) Verdict {
	clusters = filter(clusters, func(c cluster) bool { return slices.ContainsFunc(c[0].Servers, n.isSelf) })
	if len(clusters) == 0 {
		return Verdict{}
	}
	found := filter(clusters, func(c cluster) bool { return hasOwnName(n.Self) || n.Authenticated || n.isConfiguredFor(c) })
	switch {
	case n.BootstrappedAt != n.Self.Address:
		return clusters[0].doubt("this server had bootstrapped its own cluster before it got the address of that cluster's member")
	case len(found) == 0:
		return clusters[0].doubt("only this server's address connects the two, because its name is derived from that address")
	}
	return found[0].accept(Member)
}

// isConfiguredFor reports whether the node's retry_join has another server of a cluster.
func (n *Node) isConfiguredFor(c cluster) bool {
	for address := range n.addressesOf(c, nil) {
		if address != n.Self.Address && slices.Contains(n.Configured, address) {
			return true
		}
	}
	return false
}
