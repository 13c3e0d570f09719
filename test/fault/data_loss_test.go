// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// dataLossKinds returns the faults that erase a server's log. Data that a majority has lost cannot be recovered, so such a
// fault takes effect only after the previously erased server has been replaced.
func (w *world) dataLossKinds() []kind {
	forget := func(lose func(*server)) func(*rand.Rand, string, string) func() func() {
		return func(_ *rand.Rand, a, _ string) func() func() {
			return func() func() {
				if err := w.mayEraseLog(w.byName[a]); err != nil {
					w.note("%s forgets nothing now: %v", a, err)
					return func() {}
				}
				w.count("servers that forgot")
				return down([]*server{w.byName[a]}, lose)
			}
		}
	}
	return []kind{
		{"store is blank", 2, forget((*server).reset)},
		{"log is gone", 1, forget((*server).eraseLogs)},
	}
}

// mayEraseLog returns nil if every member is a voter in a committed configuration.
func (w *world) mayEraseLog(s *server) error {
	if err := w.sameMembers(w.members()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return w.writeAll(ctx, s)
}

// eraseLogs kills the process and erases its logs on both disks. The server has to return with new IDs.
func (s *server) eraseLogs() {
	s.end(func(*vfstest.Mem) *vfstest.Mem { return s.emptyDisks() }, false)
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
func (s *server) reset() {
	s.eraseLogs()
	s.beforeStart(s.createStoresLocked)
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
