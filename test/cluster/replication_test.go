// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// The round trips from server a of a wan.
const nearTrip, farTrip = 26 * time.Millisecond, 62 * time.Millisecond

// writeEvery starts count writes at a server, one per interval, and returns their sorted latencies.
func (w *wan) writeEvery(name string, interval time.Duration, count int) []time.Duration {
	latencies := make([]time.Duration, count)
	var writers sync.WaitGroup
	for i := range count {
		writers.Go(func() {
			start := time.Now()
			if _, err := w.Node(name).Apply(w.tb.Context(), "default", kv.Command{Op: kv.OpPut, Key: fmt.Sprint("k", i)}); err != nil {
				w.tb.Error(err)
			}
			latencies[i] = time.Since(start)
		})
		time.Sleep(interval)
	}
	writers.Wait()
	slices.Sort(latencies)
	return latencies
}

// All times are virtual, so they count round trips and syncs exactly.
func TestReplicationAcrossRegions(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWAN(t, 3)
		w.lead("a")
		time.Sleep(time.Second)
		within := func(what string, got, limit time.Duration) {
			t.Helper()
			if t.Logf("%s: %v", what, got); got > limit {
				t.Errorf("%s took %v, want at most %v", what, got, limit)
			}
		}
		timed := func(f func()) time.Duration {
			start := time.Now()
			f()
			return time.Since(start)
		}
		awaitValue := func(name, value string) func() {
			return func() {
				Eventually(t, name+" to apply the write", func() error {
					if got := w.Get(name, "k", node.Stale); got != value {
						return fmt.Errorf("it has %q", got)
					}
					return nil
				})
			}
		}
		const poll = 10 * time.Millisecond // Eventually's polling interval, which also covers the delay of an announcement

		latencies := w.writeEvery("a", 5*time.Millisecond, 40)
		within("the slowest of overlapping writes", latencies[len(latencies)-1], nearTrip+2*virtualSyncTime)

		w.writeEvery("a", time.Millisecond/2, 400)
		w.Put("a", "k", "after load")
		within("reaching the far follower after a load", timed(awaitValue("c", "after load")), farTrip/2+poll)
		for i := range 3 {
			w.Put("a", "k", fmt.Sprint(i))
			within("reaching the near follower of an idle leader", timed(awaitValue("b", fmt.Sprint(i))), nearTrip/2+poll)
		}
		reads := make([]time.Duration, 7) // some have to open a connection
		for i := range reads {
			reads[i] = timed(func() { w.Get("a", "k", node.Consistent) })
		}
		slices.Sort(reads)
		within("the median consistent read", reads[len(reads)/2], nearTrip)

		// The follower misses ten of raft's batches. It needs four round trips to connect, and two to catch up.
		w.Stop("c")
		w.writeEvery("a", 5*time.Millisecond, 320)
		w.Put("a", "k", "missed")
		time.Sleep(20 * time.Second)
		within("catching up", timed(func() {
			w.Start("c")
			for last := w.partition("a").LastIndex; w.partition("c").LastIndex < last; {
				time.Sleep(time.Millisecond)
			}
		}), 8*farTrip)
	})
}
