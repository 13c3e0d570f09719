// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	// dispensableLag is how many committed entries a server may lack and still count as caught up.
	dispensableLag = 250
	// dispensableSilence is how recently it must have heard from its leader.
	dispensableSilence = 5 * time.Second
)

// Dispensable reports whether a server may exit because of its stalled data disk: in every partition, a majority of the
// voters must be other servers that follow a leader, are caught up, and write to a healthy data disk. voters has their
// names by partition, and others the reports that were just received. A missing report counts against the exit.
//
// A server that is about to exit is on its side disk, so no two of them count on each other.
func Dispensable(self *api.NodeStores, voters map[string][]string, others map[string]*api.NodeStores) bool {
	for i := range self.Stores {
		for j := range self.Stores[i].Partitions {
			own := &self.Stores[i].Partitions[j]
			healthy := 0
			for _, name := range voters[own.Name] {
				if r := others[name]; name != self.Node && r != nil && sustains(r, own) {
					healthy++
				}
			}
			if healthy <= len(voters[own.Name])/2 {
				return false
			}
		}
	}
	return true
}

// sustains reports whether a server can be part of a partition's quorum indefinitely. One bad data disk rules out all of its
// partitions, because it may make the server exit.
func sustains(r *api.NodeStores, own *api.Partition) bool {
	member := false
	for i := range r.Stores {
		s := &r.Stores[i]
		if f := &s.Failover; f.Active == api.Secondary || f.PrimaryError != "" || time.Duration(f.HungNS) >= lateCall {
			return false
		}
		member = member || slices.ContainsFunc(s.Partitions, func(p api.Partition) bool {
			state, _ := p.Verdict()
			return p.Name == own.Name && state == api.PartitionServing && p.LastIndex+dispensableLag >= own.CommitIndex &&
				p.LastContactMS >= 0 && p.LastContactMS < dispensableSilence.Milliseconds()
		})
	}
	return member
}
