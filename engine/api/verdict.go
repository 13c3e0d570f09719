// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"cmp"
	"slices"
	"time"
)

// Values of Failover.Active: the directory that a store's log writes to.
const (
	Primary   = "primary"
	Secondary = "secondary"
)

// Hanging is the duration of one disk call after which the disk is reported as hanging. It is ten times the default
// failover threshold, because the side disk bridges shorter pauses, and a warning that flaps would be ignored.
const Hanging = time.Second

// LogState summarizes the state of a store's log and its disk for an operator.
type LogState string

// The states of a log, the most urgent first.
const (
	LogFailedOver  LogState = "failed over"    // the disk is slow, hangs or fails, and the log writes to the side disk
	LogDiskFails   LogState = "disk fails"     // the latest call on the disk failed
	LogDiskHangs   LogState = "disk hangs"     // the disk hangs and blocks writes
	LogFixed       LogState = "disabled"       // failover is disabled, and the disk responds
	LogUnprotected LogState = "not armed"      // failover is configured but unavailable
	LogSideSick    LogState = "side unhealthy" // the side disk is armed but does not respond in time
	LogProtected   LogState = "protected"      // the disk responds; if it hangs, the log fails over

)

// LogVerdict is the state of a store's log with the supporting details.
type LogVerdict struct {
	State LogState
	// Side is the path of the armed side disk that the log writes to or would write to, if any.
	Side string
	// Why is the reason that the engine gives for the state; it may be empty.
	Why string
	// Hung is how long the disk has been unresponsive, or 0 if that is less than Hanging.
	Hung time.Duration
}

// Verdict describes where a store's log is written, for display. Decisions use the store's Condition.
func (f *Failover) Verdict() LogVerdict {
	var v LogVerdict
	side := slices.IndexFunc(f.Sides, func(s Side) bool { return s.Armed })
	if side >= 0 {
		v.Side = f.Sides[side].Path
	}
	if hung := time.Duration(f.HungNS); hung >= Hanging {
		v.Hung = hung
	}
	sick := slices.ContainsFunc(f.Sides, func(s Side) bool { return s.Armed && !s.Healthy })
	switch {
	case f.Active == Secondary && (v.Hung == 0 || !sick):
		v.State, v.Why = LogFailedOver, f.PrimaryError
		if f.LastSwitch != nil {
			v.Why = cmp.Or(v.Why, f.LastSwitch.Reason)
		}
	case f.PrimaryError != "":
		v.State, v.Why = LogDiskFails, f.PrimaryError
	case v.Hung > 0:
		v.State, v.Why = LogDiskHangs, f.Off // describes the side disk if that is unresponsive too
	case f.Mode == "disabled" || f.Mode == "":
		v.State = LogFixed
	case side < 0 || f.Off != "":
		v.State, v.Why = LogUnprotected, f.Off
	case sick:
		v.State = LogSideSick
	default:
		v.State = LogProtected
	}
	return v
}

// PartitionState summarizes the state of a server in a partition for an operator.
type PartitionState string

// The states of a server in a partition, the most urgent first.
const (
	PartitionFailed     PartitionState = "failed"    // out of service until its engine restarts
	PartitionJoining    PartitionState = "joining"   // not yet a full member
	PartitionLeaderless PartitionState = "no leader" // writes wait for an election
	PartitionServing    PartitionState = "serving"
)

// Verdict classifies the state of a server in a partition. why is the reason that the engine reports.
func (p *Partition) Verdict() (state PartitionState, why string) {
	switch {
	case p.Error != "":
		return PartitionFailed, p.Error
	case p.State == "Shutdown":
		return PartitionFailed, "it has shut down"
	case p.Waiting != "":
		return PartitionJoining, p.Waiting
	case p.Leader == "":
		return PartitionLeaderless, ""
	}
	return PartitionServing, ""
}

// Partitions returns the partitions of all stores. It returns nil for a nil receiver.
func (n *NodeStores) Partitions() []Partition {
	var all []Partition
	if n != nil {
		for i := range n.Stores {
			all = append(all, n.Stores[i].Partitions...)
		}
	}
	return all
}

// Leaders maps each partition that the nodes report to the name of its leader in the highest term that any of them
// knows. The name is empty if that term has no leader yet.
func Leaders(nodes ...*NodeStores) map[string]string {
	terms, leaders := map[string]uint64{}, map[string]string{}
	for _, n := range nodes {
		for _, p := range n.Partitions() {
			known, ok := leaders[p.Name]
			if !ok || p.Term > terms[p.Name] || p.Term == terms[p.Name] && known == "" {
				terms[p.Name], leaders[p.Name] = p.Term, p.Leader
			}
		}
	}
	return leaders
}

// LastBackup returns the backup status of the node that knows the newest backup, or nil if no node has scheduled
// backups.
func LastBackup(nodes ...*NodeStores) (is *Backup) {
	for _, n := range nodes {
		if n == nil || n.Backup == nil {
			continue
		}
		if b := n.Backup; is == nil || b.Last != nil && (is.Last == nil || b.Last.At.After(is.Last.At)) {
			is = b
		}
	}
	return is
}
