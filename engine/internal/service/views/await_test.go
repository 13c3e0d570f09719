// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
)

// keepWatching repeats a blocking query like an application, and returns the first outcome other than a missing leader.
func (c client) keepWatching(q views.Query, after uint64) <-chan string {
	outcome := make(chan string, 1)
	go func() {
		for {
			start := time.Now()
			q.After, q.Until = after, start.Add(time.Hour)
			got := describe(c.Read(c.t.Context(), &q))
			if got != noLeader {
				outcome <- got
				return
			}
			if took := time.Since(start); took > window+2*time.Second {
				c.t.Errorf("the missing leader was reported after %v", took)
			}
		}
	}()
	return outcome
}

// Whenever an outage ends, and however long the views then take to follow, no watch that an application has repeated is relayed.
// The test fails if awaitServer treats a watch like other reads, and also if it never extends the deadline.
func TestWatchesOutlastAnOutage(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				random := rand.New(rand.NewPCG(seed, 0))
				upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
				n := c.client(views.Config{})
				q := web("all", views.Leader)
				index := n.expect(q, both).Meta.Index
				if seed%2 == 0 { // a node that has restarted has no view
					n = c.client(views.Config{})
				}
				if seed%4 < 2 {
					c.use("")
				} else {
					c.locked(func() { c.mu.lostAt = time.Now() })
				}
				outcome := n.keepWatching(q, index)
				time.Sleep(10*time.Second + upTo(time.Minute))

				c.locked(func() {
					c.mu.lostAt = time.Time{}
					c.servers["b"].refusal = errors.New("status 429")
				})
				c.use("b")
				time.Sleep(upTo(5 * time.Second))
				c.locked(func() { c.servers["b"].refusal = nil })
				c.register("n0", "web", api.HealthCritical)
				if got := <-outcome; got != changed {
					t.Errorf("got %q, want %q", got, changed)
				}
			})
		})
	}
}

// If a ready server keeps failing to serve views, only the first watches wait for them.
func TestWatchesStopWaitingForFailingViews(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.locked(func() { c.servers["a"].refusal = errors.New("status 429") })
		n := c.client(views.Config{})
		q := web("all", views.Leader)
		q.After, q.Until = 1, time.Now().Add(time.Hour)
		for i, want := range []time.Duration{window, 3 * time.Second, 0, 0} {
			start := time.Now()
			n.expect(q, relayed)
			if took := time.Since(start); took != want {
				t.Errorf("watch %d was relayed after %v, want %v", i, took, want)
			}
		}
	})
}
