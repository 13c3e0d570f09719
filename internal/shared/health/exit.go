// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A Stall is the situation of a running server whose data disk has accepted no write for storage.max_sync_duration, or whose
// log is blocked by a corrupt file.
type Stall struct {
	// Setting is the value of storage.max_sync_exit.
	Setting string
	// Bridged means that a side disk accepts the writes. It is false if that disk is missing, full, failed or stalled.
	Bridged bool
	// Damaged means that a corrupt or unreadable file blocks the log. A start would repair it.
	Damaged bool
	// NeedsRestart means that the data disk responds, but only a restart lets the log write to it again.
	NeedsRestart bool
	Others       Others
}

// Others is how the other servers would fare without a stalled one.
type Others int

const (
	// OthersNeedIt means that they have no healthy quorum, or that this is unknown.
	OthersNeedIt Others = iota
	// OthersJustRecovered means that they have had one for less than storage.max_sync_duration.
	OthersJustRecovered
	// OthersServe means that they have had one for that long, or since the first time that the server asked.
	OthersServe
)

// Exits is the only rule for whether a bad disk ends a server's process.
//
// An exit moves clients to healthy servers. Without such servers it only ends DNS and stale reads, because the engine cannot
// start again until its disk responds.
func (s Stall) Exits() bool {
	switch {
	case s.Setting == settings.ExitAlways:
		return true
	case s.NeedsRestart && !s.Bridged: // the restart can succeed, and waiting would block the log forever
		return true
	case s.Damaged: // the repair should start as soon as the others allow it
		return s.Others != OthersNeedIt
	case s.Bridged && s.Setting == settings.ExitIfBlocked:
		return false
	}
	// Disks that stalled together recover one after another, so the last one gets the full time again.
	return s.Others == OthersServe
}

// DependsOnOthers reports whether Others affects Exits, so that it is worth a survey.
func (s Stall) DependsOnOthers() bool {
	needed, spare := s, s
	needed.Others = OthersNeedIt
	spare.Others = OthersServe
	return needed.Exits() != spare.Exits()
}

const (
	// dispensableLag is how many committed entries a server may lack and still count as caught up.
	dispensableLag = 250
	// dispensableSilence is how recently it must have heard from its leader.
	dispensableSilence = 5 * time.Second
)

// Dispensable reports whether the others can serve without a server: in every partition, a majority of the
// voters must be other servers that follow a leader, are caught up, and have only working stores. voters has their
// names by partition, and others the reports that were just received. A missing report counts against the exit.
//
// A server that is not bridged also counts on those whose side disks work. They commit without it, so its stale reads would get
// older for as long as it runs. No two servers count on each other: one that exits while it is bridged leaves a quorum of working stores.
func Dispensable(self *api.NodeStores, bridged bool, voters map[string][]string, others map[string]*api.NodeStores) bool {
	for i := range self.Stores {
		for j := range self.Stores[i].Partitions {
			own := &self.Stores[i].Partitions[j]
			healthy := 0
			for _, name := range voters[own.Name] {
				if r := others[name]; name != self.Node && r != nil && sustains(r, own, !bridged) {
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

// sustains reports whether a server can be part of a partition's quorum. One bad data disk rules out the server for all of its
// partitions, because that disk may make the server exit. If sideCounts is set, a working side disk makes up for it.
func sustains(r *api.NodeStores, own *api.Partition, sideCounts bool) bool {
	member := false
	for i := range r.Stores {
		s := &r.Stores[i]
		onSide := sideCounts && s.Failover.Active == api.Secondary && s.Failover.Off == "" && sideBridges(s)
		if s.Condition.State != api.StoreWorking && !onSide {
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
