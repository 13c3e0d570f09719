// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// failbackTime is how long a log may stay on its side disk after a brief stall.
const failbackTime = time.Minute

// Disks returns the findings about the data and side disks of one engine. Their Node is not set.
func Disks(r *api.NodeStores, now time.Time) (all []Finding) {
	for i := range r.Stores {
		s := &r.Stores[i]
		all = append(all, dataDisk(s, now)...)
		all = append(all, failedSnapshot(s)...)
		all = append(all, sideDisks(s)...)
	}
	return append(all, unusedDisk(r)...)
}

// fillingDisks reports the data disks of which less than a quarter is free, until DiskFull does. It is not a part of Disks, whose
// findings a host agent repeats without their severity.
func fillingDisks(r *api.NodeStores) (all []Finding) {
	for i := range r.Stores {
		s := &r.Stores[i]
		if s.FreeBytes < s.SizeBytes/4 && !s.Condition.Full {
			all = append(all, Finding{
				Kind: DiskFilling, Severity: Notice, Summary: fmt.Sprintf("less than a quarter of the data disk of %s is free", s.Path),
				Detail: fmt.Sprintf("%d of %d MB are free", s.FreeBytes>>20, s.SizeBytes>>20), Remedy: RemedyDiskSpace,
			})
		}
	}
	return all
}

// dataDisk reports a store that the verdict calls stalled or slow. The report of the failover log only selects the wording.
// Damage and a lack of space have their own findings.
func dataDisk(s *api.Store, now time.Time) []Finding {
	c := s.Condition
	f := Finding{Severity: Critical, Transient: !LastingStall(s), Remedy: onDisk(RemedyDisk, s)}
	if len(s.Partitions) == 1 {
		f.Partition = s.Partitions[0].Name
	}
	log := &s.Failover
	responds := !failsWrites(s) && !hangs(c)
	switch {
	case c.State == api.StoreWorking:
		return nil
	case log.Active == api.Secondary && (responds || sideBridges(s)):
		describeFailover(&f, s, now)
	case failsWrites(s):
		f.Kind = DiskFailed
		f.Summary = fmt.Sprintf("the data disk of %s is failing", s.Path)
		f.Detail = log.PrimaryError
	case hangs(c):
		describeHang(&f, s)
	case c.State == api.StoreSlow:
		f.Kind, f.Severity = DiskSlow, Notice
		f.Summary = fmt.Sprintf("the data disk of %s is slow", s.Path)
		f.Detail = fmt.Sprintf("an operation has taken more than %v", SlowCall)
	default:
		return nil
	}
	return []Finding{f}
}

// failedSnapshot reports a data disk that rejects snapshots, unless the findings about its log or its free space explain that.
func failedSnapshot(s *api.Store) []Finding {
	c := s.Condition
	explained := s.Failover.PrimaryError != "" || (c.Full && c.State == api.StoreShortOfSpace)
	if c.SnapshotError == "" || explained {
		return nil
	}
	return []Finding{{
		Kind: DiskFailed, Severity: Critical, Summary: fmt.Sprintf("the data disk of %s rejects snapshots", s.Path),
		Detail: c.SnapshotError, Remedy: onDisk(RemedyDisk, s),
	}}
}

// describeHang completes the finding for a hang that no side disk bridges. Only a write of the log makes the engine exit, so a
// read or a snapshot has another remedy.
func describeHang(f *Finding, s *api.Store) {
	f.Kind = DiskHung
	f.Summary = fmt.Sprintf("the data disk of %s hangs and blocks its log", s.Path)
	f.Detail = fmt.Sprintf("the log has been waiting for %v", wholeSeconds(s.Condition.WaitNS))
	if write := wholeSeconds(s.Failover.HungNS); write > 0 {
		f.Detail = fmt.Sprintf("it has not responded for %v", write)
		f.Remedy = onDisk(RemedyDiskHung, s)
	}
	if c := s.Condition; c.Reason == snapshotHangs {
		f.Summary = fmt.Sprintf("the data disk of %s hangs", s.Path)
		f.Detail = fmt.Sprintf("a snapshot has been waiting for %v", wholeSeconds(c.WaitNS))
	}
}

// describeFailover completes the finding for a log that writes to its side disk.
func describeFailover(f *Finding, s *api.Store, now time.Time) {
	c := s.Condition
	log := &s.Failover
	sidePath := "of the store"
	if side := armedSide(s); side != nil {
		sidePath = cmp.Or(side.Path, sidePath)
	}
	f.Kind, f.Severity = FailedOver, Warning
	f.Harmless = c.State != api.StoreStalled && log.KeepsUp && !pausing(s)
	f.Summary = fmt.Sprintf("the log of %s writes to the side disk %s", s.Path, sidePath)
	f.Detail = "the data disk is slow"
	f.Remedy = onDisk(RemedyFailedOver, s)
	switch {
	case c.State == api.StoreSlow:
		f.Variant = KeepingUp
	case hangs(c):
		f.Variant = Hanging
	}
	if log.LastSwitch != nil {
		f.Since = log.LastSwitch.At
		f.Detail = cmp.Or(log.LastSwitch.Reason, f.Detail)
	}
	switch {
	case log.PrimaryError != "":
		f.Detail = log.PrimaryError
	case hangs(c):
		f.Detail = fmt.Sprintf("the data disk has not responded for %v", wholeSeconds(c.WaitNS))
	case !pausing(s) && now.Sub(f.Since) < failbackTime:
		f.Severity = Notice // the disk responds again
	}
	if log.Outlasting {
		f.Transient = false
		f.Detail += "; the server keeps its vote"
	}
	for _, side := range log.Sides {
		f.Detail += timeLeft(side)
	}
}

func wholeSeconds(ns int64) time.Duration { return time.Duration(ns).Truncate(time.Second) }

// departed returns what the other servers remember about the stores of a node that does not report.
func departed(n *Node, nodes []Node) (all []Finding) {
	if n.Report != nil {
		return nil
	}
	for i := range nodes {
		if nodes[i].Report == nil {
			continue
		}
		for _, d := range nodes[i].Report.Departures {
			summary := fmt.Sprintf("the server stopped responding while the disk of %s was faulty", d.Condition.Disk)
			known := slices.ContainsFunc(all, func(f Finding) bool { return f.Summary == summary })
			if d.Node != n.Name || known || nodes[i].missedElection(d.Partition, nodes) {
				continue
			}
			all = append(all, Finding{
				Kind: LostWithDisk, Severity: Critical, Node: n.Name, Role: n.Role, Since: d.At, Summary: summary,
				Detail: "it last reported that " + d.Condition.Reason,
				Remedy: RemedyLostWithDisk,
			})
		}
	}
	return all
}

// missedElection reports whether another server is in a later term. The node was then cut off itself, and what it last heard
// from a server may be outdated.
func (n *Node) missedElection(partition string, nodes []Node) bool {
	own, _ := n.partition(partition)
	return slices.ContainsFunc(nodes, func(other Node) bool {
		theirs, _ := other.partition(partition)
		return theirs.Term > own.Term
	})
}

func diskName(s *api.Store) string {
	if s.Device == "" {
		return "the disk of " + s.Path
	}
	return fmt.Sprintf("%s (%s), the disk of %s", s.Device, s.MajMin, s.Path)
}
