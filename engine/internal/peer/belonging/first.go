// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package belonging

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// first decides for a node that remembers no cluster. Its retry_join is the operator's word, but an entry may be outdated, and
// lead to a neighbour that happens to respond first or alone.
func (n *Node) first(clusters []cluster, responses []Response) Verdict {
	chosen := filter(clusters, func(c cluster) bool { return slices.ContainsFunc(c, func(r *Response) bool { return r.Chosen }) })
	if len(chosen) == 0 {
		return n.configuredCluster(clusters, responses)
	}
	// A script of a neighbour may have chosen an outdated address, so that does not overrule most of the configured ones.
	if verdict, ok := n.settledByList(responses); ok {
		return verdict
	}
	if len(chosen) == 1 {
		return chosen[0].accept(Chosen)
	}
	return n.configuredCluster(clusters, responses)
}

// settledByList returns the cluster that has most of the node's retry_join, if there is one. Chosen addresses outside of that list
// count for nothing, however many they are.
func (n *Node) settledByList(responses []Response) (Verdict, bool) {
	listed := slices.DeleteFunc(slices.Clone(responses), func(r Response) bool { return r.Chosen && !slices.Contains(n.Configured, r.Address) })
	clusters, _ := n.clustersIn(listed)
	if len(clusters) == 0 {
		return Verdict{}, false
	}
	verdict := n.configuredCluster(clusters, listed)
	return verdict, verdict.Evidence != None && n.isMost(n.addressesOf(clusters[0], listed))
}

// configuredCluster returns the cluster that the node's retry_join stands for. It sorts that cluster to the front.
func (n *Node) configuredCluster(clusters []cluster, responses []Response) Verdict {
	slices.SortStableFunc(clusters, func(a, b cluster) int { return len(n.addressesOf(b, responses)) - len(n.addressesOf(a, responses)) })
	best := clusters[0]
	held, rivals := n.addressesOf(best, responses), 0
	for _, c := range clusters[1:] {
		rivals += len(n.addressesOf(c, responses))
	}
	if len(held) <= rivals {
		return best.doubt("another cluster responds at " + clusters[1][0].Address)
	}

	responding := map[string]bool{} // only responses count here, because a client node asks no further once it has most
	for _, r := range best {
		responding[r.Address] = true
	}
	switch {
	case n.isMost(responding):
		return best.accept(MostAddresses)
	case n.restsOnOneAddress(best, responses):
		return best.doubt("it knows none of the other addresses in retry_join, which may be those of this node's own cluster")
	}
	return best.accept(OnlyCluster)
}

// isMost reports whether some addresses include most of the configured ones.
func (n *Node) isMost(addresses map[string]bool) bool {
	configured := slices.Compact(slices.Sorted(slices.Values(n.Configured)))
	total := len(configured)
	return 2*len(slices.DeleteFunc(configured, func(address string) bool { return !addresses[address] })) > total
}

// restsOnOneAddress reports whether nothing but one address connects the node with a cluster, while another address of its
// configuration may lead to its own. One of the other IP version does not count, because a host name may have one of each.
func (n *Node) restsOnOneAddress(c cluster, responses []Response) bool {
	held := n.addressesOf(c, responses)
	if len(held) > 1 || n.Authenticated {
		return false
	}
	isIPv6 := func(address string) bool { return strings.HasPrefix(address, "[") }
	return slices.ContainsFunc(n.Configured, func(address string) bool {
		return !held[address] && isIPv6(address) == isIPv6(c[0].Address) && n.mayHaveOwnCluster(address, responses)
	})
}

// mayHaveOwnCluster reports whether a configured address may lead to the node's cluster later: nothing responds there, or an empty
// server that may yet bootstrap it. Two empty servers that cannot bootstrap one do not wait for each other.
func (n *Node) mayHaveOwnCluster(address string, responses []Response) bool {
	i := slices.IndexFunc(responses, func(r Response) bool { return r.Address == address })
	switch {
	case address == n.Self.Address:
		return false
	case i < 0:
		return true
	}
	isClient := n.Self.Address == ""
	return responses[i].ClusterID == "" && (isClient || n.Founder || responses[i].Founder)
}

// addressesOf returns the addresses that connect the node with a cluster: those at which the cluster has responded, those of
// the node's configuration that the cluster knows too, and the node's own if the cluster expects it there.
// The address of a removed server does not count, nor one at which another cluster has responded.
func (n *Node) addressesOf(c cluster, responses []Response) map[string]bool {
	held := map[string]bool{}
	for _, r := range c {
		for _, s := range r.Servers {
			shared := n.isSelf(s) || (s.Address != n.Self.Address && slices.Contains(n.Configured, s.Address))
			if shared && s.Removed == 0 {
				held[s.Address] = true
			}
		}
		for _, address := range r.Known {
			removed := slices.ContainsFunc(r.Servers, func(s contract.Server) bool { return s.Address == address && s.Removed != 0 })
			if !removed && (address == n.Self.Address || slices.Contains(n.Configured, address)) {
				held[address] = true
			}
		}
	}
	for _, r := range responses {
		if r.ClusterID != "" && r.ClusterID != c.id() {
			delete(held, r.Address)
		}
	}
	for _, r := range c {
		held[r.Address] = true
	}
	return held
}

func (n *Node) isSelf(s contract.Server) bool {
	return s.Name == n.Self.Name && s.Address == n.Self.Address
}
