// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestFailoverTime measures the write outage at every surviving server, from the loss of the leader to the first
// response.
func TestFailoverTime(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		servers int
		reset   bool
	}{"killed": {3, true}, "silent": {3, false}, "five servers": {5, false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !tier.Has(tier.Long) && tc.servers > 3 {
				t.Skip("long form only")
			}
			virtual.Test(t, func(t *testing.T) {
				w := newWAN(t, tc.servers)
				var mu sync.Mutex
				var pauses []time.Duration
				for round := range ifShort(5, 21) {
					w.lead("a")
					time.Sleep(time.Second + time.Duration(round)*37*time.Millisecond)
					leader := w.Leader("default")
					heal, lost := w.drop(leader, w.except(leader)...), time.Now()
					if tc.reset {
						w.links.Reset(leader, "")
					}
					var writers sync.WaitGroup
					for _, name := range w.except(leader) {
						writers.Go(func() {
							if _, err := w.Node(name).Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k"}); err != nil {
								t.Error(err)
							}
							mu.Lock()
							defer mu.Unlock()
							pauses = append(pauses, time.Since(lost))
						})
					}
					writers.Wait()
					heal()
				}
				slices.Sort(pauses)
				median := pauses[len(pauses)/2]
				t.Logf("shortest %v, median %v, 90th percentile %v, longest %v", pauses[0], median, pauses[len(pauses)*9/10], pauses[len(pauses)-1])
				if median > 900*time.Millisecond {
					t.Errorf("no writes for %v in the median: %v", median, pauses)
				}
			})
		})
	}
}

// A leader that is cut off serves no default read once its successor has acknowledged a write, whatever their timeouts are.
func TestNoStaleReadAfterFailover(t *testing.T) {
	t.Parallel()
	for name, followers := range map[string]time.Duration{"lowest multiplier": time.Second, "shorter than the lease": 200 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				w := newWAN(t, 3, func(cfg *node.Config) {
					if cfg.Timing.HeartbeatTimeout = followers; cfg.Node == "a" {
						cfg.Timing.HeartbeatTimeout = 10 * time.Second
					}
				})
				w.links.Delay(func(virtual.Way) time.Duration { return hop }) // a fast election is the worst case
				w.lead("a")
				w.Put("a", "k", "old")
				w.drop("a", "b", "c")
				w.Put("b", "k", "new")
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
				defer cancel()
				if a, _, err := w.Node("a").Read(ctx, "default", kv.Query{Kind: kv.QueryGet, Key: "k"}, node.Default); err == nil {
					t.Errorf("the old leader returned %q", a.Entries[0].Value)
				}
			})
		})
	}
}

// Every lost packet delays its connection by TCP's retransmission timeout, which doubles if the packet is lost again.
func TestNoElectionUnderPacketLoss(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWAN(t, 3)
		w.lead("a") // the best place, from which leader placement does not transfer
		time.Sleep(time.Second)
		leader := w.Leader("default")
		term, random := w.partition(leader).Term, rand.New(rand.NewPCG(1, 2))
		w.links.Delay(func(way virtual.Way) time.Duration {
			delay := wanDelay(way)
			for timeout := 200*time.Millisecond + 2*delay; random.IntN(100) < 5; timeout *= 2 {
				delay += timeout
			}
			return delay
		})
		for end := time.Now().Add(ifShort(30*time.Second, 20*time.Minute)); time.Now().Before(end); time.Sleep(time.Second) {
			w.Put(leader, "k", "v")
		}
		if now := w.partition(w.Leader("default")).Term; now != term {
			t.Errorf("the term rose from %d to %d", term, now)
		}
	})
}
