// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
)

const (
	// maxSyncDuration is the default of storage.max_sync_duration with a side disk.
	maxSyncDuration = 40 * time.Second
	// noticeTime is how long a server may take to learn the state of another.
	noticeTime = 15 * time.Second
)

var diskErrors = []error{failover.ErrHung, syscall.EIO, syscall.ENOSPC, syscall.EROFS}

// judgeExit judges why an engine exited without being asked to.
func (w *world) judgeExit(s *server, err error) {
	since := time.Now().Add(-noticeTime)
	switch named := s.damageNamedIn(err); {
	case named != nil:
		w.count("exits that name a damaged file")
		s.beforeStart(func() error { return named.restore(s.overwriteLocked) })
	case s.stalledSince(since) && s.healthySince(since) && !w.mayHaveQuorum(s, since):
		w.fail("the engine of %s exited although its side disk works and the others have no healthy quorum: %v", s.name, err)
	case s.mayExit() && slices.ContainsFunc(diskErrors, func(cause error) bool { return errors.Is(err, cause) }):
		w.count("exits after a disk fault")
	case (s.removed.Load() || s.abandoned.Load()) && strings.Contains(err.Error(), "is no longer a member of the cluster"):
		w.count("exits of former members")
		s.rejected.Store(true)
	default:
		w.fail("the engine of %s exited for no documented reason: %v", s.name, err)
	}
}

// mayHaveQuorum reports whether the servers other than s may have been a healthy quorum at some time since t.
func (w *world) mayHaveQuorum(s *server, t time.Time) bool {
	voters := w.voters()
	if voters == nil {
		voters = w.members()
	}
	able := slices.DeleteFunc(without(voters, s), func(o *server) bool { return o.stalledSince(t) || o.downSince(t) })
	return 2*len(able) > len(voters)
}

// judgeStalls requires a server to exit when its data disk outlasts storage.max_sync_duration while all others are healthy.
func (w *world) judgeStalls() {
	since, members := time.Now().Add(-maxSyncDuration-noticeTime), w.members()
	for _, s := range members {
		if !s.stalledSince(since) || !s.healthySince(since) || w.failed() {
			continue
		}
		impaired := func(o *server) bool { return o.hadRecentDiskFault() || !o.healthySince(since) }
		if !slices.ContainsFunc(without(members, s), impaired) && w.connectedSince(members, since) && len(members) >= minServers && w.sameMembers(members) == nil {
			w.fail("the data disk of %s has hung for %v while all others were healthy, and its engine has not exited", s.name, time.Since(since))
		}
	}
}
