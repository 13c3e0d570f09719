// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
)

// snapshot makes the running servers take a snapshot of the default partition. If the cluster sets its trailing logs, they
// compact their logs so far that a stopped server needs that snapshot.
func (w *world) snapshot() {
	w.await("the running servers take a snapshot", w.progressTime(), func(ctx context.Context) (err error) {
		leader := cmp.Or(w.leader("default"), w.all[0])
		for i := range w.config.TrailingLogs + 2 {
			err = errors.Join(err, w.Put(ctx, leader.name, "default", "padding", fmt.Sprint(i)))
		}
		time.Sleep(200 * time.Millisecond) // the followers learn the commit index
		for _, s := range w.members() {
			if r := s.raft("default"); r != nil && !s.hadRecentDiskFault() {
				err = errors.Join(err, r.Snapshot().Error())
			}
		}
		return err
	})
}

// interruptSnapshot cuts the power when the server next takes or receives a raft snapshot, with the given
// fraction of it written. If that has not happened by the end of the fault, it requests a snapshot.
func (w *world) interruptSnapshot(s *machine, loss simdisk.Loss, written float64) (end func()) {
	interrupt := func(partition string) {
		w.Note("%s: power cut with %.0f%% of a snapshot of %s written", s.name, 100*written, partition)
		w.Count("snapshots interrupted")
		if written < 1 {
			if err := tearSnapshot(s.raftDir(partition), written); err != nil {
				w.Fail("%s: %v", s.name, err)
			}
		}
		s.end(loss)
	}
	s.onSnapshot.Store(&interrupt)
	return func() {
		w.tasks.Go(func() {
			if r := s.raft("default"); r != nil && s.onSnapshot.Load() == &interrupt {
				go r.Snapshot() // returns when raft accepts the request or shuts down
				time.Sleep(100 * time.Millisecond)
			}
			s.onSnapshot.CompareAndSwap(&interrupt, nil)
		})
	}
}

// tearSnapshot reverts the newest snapshot to a partially written state. Writing a snapshot takes no virtual time, so
// it cannot be interrupted directly.
func tearSnapshot(raftDir string, written float64) error {
	all, err := filepath.Glob(filepath.Join(raftDir, "snapshots", "*[0-9]")) // TERM-INDEX-MILLISECONDS
	if err != nil || len(all) == 0 {
		return errors.Join(errors.New("no snapshot in "+raftDir), err)
	}
	created := func(dir string) string { return dir[strings.LastIndexByte(dir, '-'):] }
	dir := slices.MaxFunc(all, func(a, b string) int { return strings.Compare(created(a), created(b)) })
	state := filepath.Join(dir, "state.bin")
	info, err := os.Stat(state)
	if err != nil {
		return err
	}
	return errors.Join(os.Truncate(state, int64(written*float64(info.Size()))), os.Rename(dir, dir+".tmp"))
}
