// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
)

// LostWritesOf returns the finding about a server that has writes which the cluster has lost.
func LostWritesOf(partition string, l api.LostWrites) Finding {
	return Finding{
		Kind: LostWrites, Severity: Critical, Partition: partition,
		Summary: fmt.Sprintf("server %s is quarantined because it has writes that the cluster has lost in partition %s", l.Server, partition),
		Detail:  fmt.Sprintf("%s was elected in term %d without the raft entries %d to %d", l.Leader, l.Term, l.FirstIndex, l.LastIndex),
		Remedy: fmt.Sprintf("Keep its store, which may have their last copy, and lists them in raft/%s/diverged.txt. "+
			"Stop its engine, save its data with `holdfast snapshot salvage`, and put back what you need with `holdfast kv restore -from-snapshot`. "+
			"Only then replace the store. Check the other servers for a disk that ignores flushes or was restored from a copy.", partition),
	}
}

// lostWrites returns the findings about the lost writes that a node has. The other servers report them while it is stopped.
func lostWrites(n *Node, nodes []Node) (all []Finding) {
	for i := range nodes {
		if n.Report != nil && nodes[i].Name != n.Name {
			continue
		}
		for _, p := range nodes[i].Report.Partitions() {
			for _, l := range lostIn(p.StateHash) {
				f := LostWritesOf(p.Name, l)
				f.Node, f.Role = n.Name, n.Role
				f.Remedy += " " + n.advise(howToReplace(n.Report, p.Name), "Once its data is saved, `holdfast operator reset-server` replaces the store.")
				if nodename.OfServer(l.Server) == n.Name && !slices.Contains(all, f) {
					all = append(all, f)
				}
			}
		}
	}
	return all
}

// howToReplace names the store of a partition. Only a running server reports its ID, so r may be nil.
func howToReplace(r *api.NodeStores, partition string) string {
	if r != nil {
		for i := range r.Stores {
			s := &r.Stores[i]
			if slices.ContainsFunc(s.Partitions, func(p api.Partition) bool { return p.Name == partition }) {
				return fmt.Sprintf("Once its data is saved, set replace_store = %q for this node and apply.", s.ID)
			}
		}
	}
	return "The store's ID is in its file holdfast-store.json."
}

func lostIn(h *api.StateHash) []api.LostWrites {
	if h == nil {
		return nil
	}
	return h.LostWrites
}

// withoutRepeatedLosses omits the engines' own problems about lost writes that a finding already describes.
func withoutRepeatedLosses(all []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(all), func(f Finding) bool {
		return f.Kind == Diverged && slices.ContainsFunc(all, func(o Finding) bool { return o.Kind == LostWrites && o.Summary == f.Summary })
	})
}
