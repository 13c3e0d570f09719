// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// erase makes a server lose its log. Data that a majority has lost cannot be recovered, so it does nothing until the
// previously erased server has been replaced.
func (w *world) erase(s *machine, lose func(*machine)) (end func()) {
	if w.erasing.Swap(true) {
		return func() {}
	}
	defer w.erasing.Store(false)
	if err := w.mayEraseLog(s); err != nil {
		w.Note("%s loses nothing now: %v", s.name, err)
		return func() {}
	}
	w.Count("servers that lost their logs")
	return down([]*machine{s}, lose)
}

// removeLogs leaves the identity of the stores, their lineage and their snapshots.
func (s *machine) removeLogs() (err error) {
	var paths []string
	for _, dir := range s.dirs() {
		paths = append(paths, filepath.Join(dir, "side"))
	}
	for _, p := range s.w.config.Partitions() {
		for _, name := range []string{"wal", "raft.db", "fence", "failover.json"} {
			paths = append(paths, filepath.Join(s.raftDir(p), name))
		}
	}
	for _, path := range paths {
		err = errors.Join(err, s.disks.Of(path).Bypass(func() error { return os.RemoveAll(path) }))
	}
	return err
}

// mayEraseLog returns nil if every member is a voter in a committed configuration.
func (w *world) mayEraseLog(s *machine) error {
	if err := w.sameMembers(w.members()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return w.writeAll(ctx, s)
}

// eraseLogs kills the process and erases its logs on both disks. The server has to return with new IDs.
func (s *machine) eraseLogs() {
	s.crash()
	s.beforeStart(s.removeLogs)
	s.w.noteErasure(s)
	s.w.load.Load().Wiped(s.name)
	s.w.state.Lock()
	defer s.w.state.Unlock()
	for id := range s.w.state.wiped {
		if id.node == s.name {
			s.w.state.wiped[id] = true
		}
	}
}

// reset kills the process of a server that is kept down, and gives it empty stores.
func (s *machine) reset() {
	s.eraseLogs()
	s.beforeStart(s.formatLocked)
	s.lastExit.Store(nil)
	s.removed.Store(false)
	s.abandoned.Store(false)
	s.rejected.Store(false)
}

// wiped records the ID of a raft member, and reports whether the log that belongs to it has been erased.
func (w *world) wiped(partition string, member api.RaftServer) bool {
	w.state.Lock()
	defer w.state.Unlock()
	id := raftID{partition, member.Node, member.ID}
	wiped := w.state.wiped[id]
	w.state.wiped[id] = wiped
	return wiped
}
