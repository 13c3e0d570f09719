// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

const (
	// maxSyncDuration is the default of storage.max_sync_duration with a side disk. Without one, it is half as long.
	maxSyncDuration = 40 * time.Second
	// noticeTime is how long a server may take to learn the state of another.
	noticeTime = 15 * time.Second
)

var diskErrors = []error{failover.ErrHung, syscall.EIO, syscall.ENOSPC, syscall.EROFS}

// judgeExit judges why an engine exited without being asked to.
func (w *world) judgeExit(s *machine, err error) {
	since := time.Now().Add(-noticeTime)
	bridged := s.stalledSince(since) && s.healthySince(since)
	ofDisk := slices.ContainsFunc(diskErrors, func(cause error) bool { return errors.Is(err, cause) })
	// A start may time out, and only a restart frees a journal that fits on neither disk.
	couldWait := s.running() != nil && ofDisk && !strings.Contains(err.Error(), "does not fit on the disk")
	fixedAddresses := !w.config.Locate && len(w.config.Expect) == 0 && !w.discovers()
	switch {
	case errors.Is(err, node.ErrRebuilt) && s.mayFollow.Swap(false):
		w.Count("client nodes that followed a rebuilt cluster")
	case fixedAddresses && s == s.identity() && !s.wasPaused.Load() && errors.Is(err, node.ErrCopy):
		w.Fail("a copy has displaced %s, which runs at its configured address and was never paused: %v", s.name, err)
	case s.identity().copied.Load() && errors.Is(err, node.ErrCopy):
		w.Count("exits of copies")
		if errors.Is(err, node.ErrFailed) {
			w.judgeDuplicateReport(s)
		}
	case s.explains(err):
		w.Count("exits that name a damaged file")
	case bridged && !w.config.ExitIfQuorum && !s.removed.Load() && !s.abandoned.Load():
		w.Fail("the engine of %s exited although its side disk works: %v", s.name, err)
	case couldWait && !s.removed.Load() && !s.abandoned.Load() && !w.mayHaveQuorum(s, since, w.config.Side && !bridged):
		w.Fail("the engine of %s exited although the others cannot serve without it: %v", s.name, err)
	case s.mayExit() && ofDisk:
		w.Count("exits after a disk fault")
	case (s.removed.Load() || s.abandoned.Load()) && strings.Contains(err.Error(), "is no longer a member of the cluster"):
		w.Count("exits of former members")
		s.rejected.Store(true)
	default:
		w.Fail("the engine of %s exited for no documented reason: %v", s.name, err)
	}
}

// mayHaveQuorum reports whether the servers other than s may have been a healthy quorum at some time since t. If sideCounts is set,
// that includes a quorum on side disks.
func (w *world) mayHaveQuorum(s *machine, t time.Time, sideCounts bool) bool {
	voters := w.voters()
	if voters == nil {
		voters = w.members()
	}
	able := slices.DeleteFunc(without(voters, s), func(o *machine) bool { return o.blockedSince(t, sideCounts) || o.downSince(t) })
	return 2*len(able) > len(voters)
}

// judgeStalls requires a server to exit when its data disk outlasts storage.max_sync_duration while all others are healthy,
// unless it has a side disk and the default rule.
func (w *world) judgeStalls() {
	if w.config.Side && !w.config.ExitIfQuorum {
		return
	}
	limit := maxSyncDuration + 2*noticeTime
	if !w.config.Side {
		limit -= maxSyncDuration / 2
	}
	since, members := time.Now().Add(-limit), w.members()
	for _, s := range members {
		if !s.stalledSince(since) || !s.servingSince(since) || (w.config.Side && !s.healthySince(since)) || w.Failed() {
			continue
		}
		impaired := func(o *machine) bool { return o.hadRecentDiskFault() || !o.healthySince(since) }
		if !slices.ContainsFunc(without(members, s), impaired) && w.connectedSince(members, since) && len(members) >= minServers && w.sameMembers(members) == nil {
			w.Fail("the data disk of %s has hung for %v while all others were healthy, and its engine has not exited", s.name, time.Since(since))
		}
	}
}

// judgeCopy is called when a machine's engine has started. A copy must not start if it can reach the running original.
// It looks for the original only if servers locate each other, and learns its address from another server.
func (w *world) judgeCopy(s *machine) {
	original, since := s.original.Load(), time.Now().Add(-noticeTime)
	if original != nil && w.config.Locate && original.healthySince(since) && w.connectedSince([]*machine{s, original}, since) && len(w.observersOf(s, since)) > 0 {
		w.Fail("%s runs on a copy of the disks of %s, which is running too", s.name, original.name)
	}
}
