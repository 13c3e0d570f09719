// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A follower that falls behind still receives heartbeats. A lock holder that watches its key there must not
// take the silence as proof that it still has the lock. That also holds while the leader changes.
func TestWatchAtStalledFollower(t *testing.T) {
	for name, fault := range map[string]func(*machine) func(){
		"disk hangs":       func(s *machine) func() { return s.fault(baddisk.Stall, baddisk.Data) },
		"disk is full":     func(s *machine) func() { return s.fault(baddisk.Full, baddisk.Data) },
		"bandwidth is low": lowBandwidth,
	} {
		t.Run(name, func(t *testing.T) {
			// A segment of the wal backend is preallocated, so it would still take the write on a full disk.
			inWorld(t, schedule.Cluster{Servers: 3, Backend: baddisk.BoltDB}, func(t *testing.T, w *world) {
				watchAtStalledFollower(t, w, fault, func(*machine) {})
				watchAtStalledFollower(t, w, fault, func(follower *machine) { moveLeaderPast(t, w, follower) })
			})
		})
	}
}

// The follower forgets its leader, and hears from it again in the same term. The leader does not change here, because
// an election could excuse the silence.
func TestWatchAtStalledFollowerAfterSilence(t *testing.T) {
	fault := func(s *machine) func() {
		time.AfterFunc(5*time.Second, s.w.isolate(s.name))
		return lowBandwidth(s)
	}
	inWorld(t, schedule.Cluster{Servers: 3}, func(t *testing.T, w *world) {
		watchAtStalledFollower(t, w, fault, func(*machine) {})
	})
}

func lowBandwidth(s *machine) (repair func()) {
	return s.w.net.Slow(s.name, 0, 80*time.Microsecond)
}

// moveLeaderPast transfers leadership to the server that is neither the leader nor the given follower.
func moveLeaderPast(t *testing.T, w *world, follower *machine) {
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
func watchAtStalledFollower(t *testing.T, w *world, fault func(*machine) func(), meanwhile func(follower *machine)) {
	leader := w.leader("default")
	follower := without(w.members(), leader)[0]
	watch := func() error {
		_, _, err := follower.api.List(t.Context(), "k", api.Read{Index: 1 << 40, Wait: 8 * time.Second})
		return err
	}
	repair := fault(follower)
	key := "large/" + time.Now().Format(time.TimeOnly) // an unchanged value would not enter the log
	if err := leader.api.Put(t.Context(), key, make([]byte, 256<<10), api.Write{}); err != nil {
		t.Error(err)
	}
	var background sync.WaitGroup
	watched := make(chan struct{})
	background.Go(func() { judge.Every(4*time.Second, watched, func() { meanwhile(follower) }) })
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
