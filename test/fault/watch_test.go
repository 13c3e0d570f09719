// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A follower that falls behind still receives heartbeats. A lock holder that watches its key there must not
// take the silence as proof that it still has the lock. That also holds while the leader changes.
func TestWatchAtStalledFollower(t *testing.T) {
	for name, fault := range map[string]func(*server, *disks) func(){
		"disk hangs":       func(s *server, ds *disks) func() { return ds.hang(s.dataDir(), vfstest.Before) },
		"disk is full":     func(s *server, ds *disks) func() { return ds.fail(full(s.dataDir())...) },
		"bandwidth is low": lowBandwidth,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, shape{servers: 3, partitions: 1, hop: virtual.LocalHop}, func(t *testing.T, w *world) {
				watchAtStalledFollower(t, w, fault, func(*server) {})
				watchAtStalledFollower(t, w, fault, func(follower *server) { moveLeaderPast(t, w, follower) })
			})
		})
	}
}

// The follower forgets its leader, and hears from it again in the same term. The leader does not change here, because
// an election could excuse the silence.
func TestWatchAtStalledFollowerAfterSilence(t *testing.T) {
	fault := func(s *server, ds *disks) func() {
		time.AfterFunc(5*time.Second, s.w.isolate(s.name))
		return lowBandwidth(s, ds)
	}
	inWorld(t, shape{servers: 3, partitions: 1, hop: virtual.LocalHop}, func(t *testing.T, w *world) {
		watchAtStalledFollower(t, w, fault, func(*server) {})
	})
}

func lowBandwidth(s *server, _ *disks) (repair func()) {
	return s.w.net.Slow(s.name, 0, 80*time.Microsecond)
}

// moveLeaderPast transfers leadership to the server that is neither the leader nor the given follower.
func moveLeaderPast(t *testing.T, w *world, follower *server) {
	leader := w.leader("default")
	if leader == nil {
		t.Error("there is no leader")
		return
	}
	next := without(without(w.members(), leader), follower)[0]
	if err := leader.api.TransferLeader(t.Context(), "default", next.name); err != nil {
		t.Errorf("transferring leadership from %s to %s: %v", leader.name, next.name, err)
	}
}

// watchAtStalledFollower calls meanwhile every four seconds during the watch, which is within the limit for a lag.
func watchAtStalledFollower(t *testing.T, w *world, fault func(*server, *disks) func(), meanwhile func(follower *server)) {
	leader := w.leader("default")
	follower := without(w.members(), leader)[0]
	watch := func() error {
		_, _, err := follower.api.List(t.Context(), "k", api.Read{Index: 1 << 40, Wait: 8 * time.Second})
		return err
	}
	repair := w.onDisk(follower.name, fault)()
	key := "large/" + time.Now().Format(time.TimeOnly) // an unchanged value would not enter the log
	if err := leader.api.Put(t.Context(), key, make([]byte, 256<<10), api.Write{}); err != nil {
		t.Error(err)
	}
	var background sync.WaitGroup
	watched := make(chan struct{})
	background.Go(func() { every(4*time.Second, watched, func() { meanwhile(follower) }) })
	err := watch()
	close(watched)
	background.Wait()
	if e, ok := errors.AsType[*api.Error](err); !ok || e.Body != "No cluster leader" {
		t.Errorf("watch during the fault: got %v, want No cluster leader", err)
	}
	if follower.running().Ready() == nil {
		t.Error("the follower is ready during the fault")
	}
	repair()
	time.Sleep(w.progressTime())
	if err := errors.Join(watch(), follower.running().Ready()); err != nil {
		t.Errorf("after the fault: %v", err)
	}
}
