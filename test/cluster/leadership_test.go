// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// newLAN returns a cluster with the default timing, once its servers have probed each other.
func newLAN(t *testing.T, opts Options) *Cluster {
	t.Helper()
	opts.Configure = func(cfg *node.Config) { cfg.Timing = node.Timing{} }
	c := New(t, opts)
	c.Put("a", "k", "v")
	time.Sleep(3 * time.Second)
	return c
}

// A traffic is two clients per server, each of which starts a write every 50 ms or when its last one returns.
type traffic struct {
	stop func()

	mu     sync.Mutex
	writes []timedWrite
}

type timedWrite struct {
	start, end time.Time
	err        error
}

func (c *Cluster) startTraffic(names ...string) *traffic {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	tr := &traffic{stop: func() { cancel(); clients.Wait() }}
	c.tb.Cleanup(tr.stop)
	for i := range 2 * len(names) {
		through := c.Node(names[i/2])
		clients.Go(func() {
			for ctx.Err() == nil {
				start := time.Now()
				_, err := through.Apply(ctx, "default", kv.Command{Op: kv.OpPut, Key: fmt.Sprint("w", i)})
				if ctx.Err() == nil {
					tr.mu.Lock()
					tr.writes = append(tr.writes, timedWrite{start, time.Now(), err})
					tr.mu.Unlock()
				}
				time.Sleep(50*time.Millisecond - time.Since(start))
			}
		})
	}
	return tr
}

// after counts the writes that have returned since t.
func (tr *traffic) after(t time.Time) (succeeded, failed int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, w := range tr.writes {
		switch {
		case w.end.Before(t):
		case w.err == nil:
			succeeded++
		default:
			failed++
		}
	}
	return succeeded, failed
}

// term returns the highest term of the running servers.
func (c *Cluster) term() (term uint64) {
	for _, name := range c.names {
		if c.nodes[name].node != nil {
			term = max(term, c.partition(name).Term)
		}
	}
	return term
}

// keepsLeader fails the test if there is an election while f runs.
func (c *Cluster) keepsLeader(f func()) {
	c.tb.Helper()
	before := c.term()
	f()
	if now := c.term(); now != before {
		c.tb.Errorf("the term rose from %d to %d", before, now)
	}
}

func (c *Cluster) others(name string) []string {
	return slices.DeleteFunc(slices.Clone(c.names), func(other string) bool { return other == name })
}

// awaitWrite returns how long it takes until a write through one of the servers succeeds.
func (c *Cluster) awaitWrite(limit time.Duration, names ...string) time.Duration {
	c.tb.Helper()
	start, tr := time.Now(), c.startTraffic(names...)
	defer tr.stop()
	for ; time.Since(start) < limit; time.Sleep(10 * time.Millisecond) {
		if succeeded, _ := tr.after(start); succeeded > 0 {
			return time.Since(start)
		}
	}
	c.tb.Fatalf("no write succeeded within %v", limit)
	return 0
}

func flushTimes() []time.Duration {
	const ms = time.Millisecond
	return ifShort([]time.Duration{250 * ms, 1000 * ms}, []time.Duration{50 * ms, 120 * ms, 250 * ms, 400 * ms, 1000 * ms})
}

// writesOnSlowDisks returns how many writes succeed in 25 seconds once all disks need flush for a sync.
func writesOnSlowDisks(t *testing.T, flush time.Duration, side bool) (writes int) {
	t.Helper()
	virtual.Test(t, func(t *testing.T) {
		c := newLAN(t, Options{Side: side})
		tr := c.startTraffic(c.Names()...)
		time.Sleep(200 * time.Millisecond)
		start := time.Now()
		c.keepsLeader(func() {
			c.SlowDisks(flush)
			time.Sleep(25 * time.Second)
		})
		var failed int
		writes, failed = tr.after(start)
		if failed > 0 {
			t.Errorf("%d writes failed (side disks: %v)", failed, side)
		}
		// Each write waits for the entry that is in flight, and then for its own entry.
		if possible := 6 * int(25*time.Second/(2*(flush+virtualSyncTime+2*hop))); writes < possible*8/10 {
			t.Errorf("%d of %d possible writes (side disks: %v)", writes, possible, side)
		}
		c.SlowDisks(0)
	})
	return writes
}

// The order of goroutines decides which writes share an entry, so equal runs can differ by more than a tenth. The test
// therefore compares medians.
func TestFailoverIsNoWorseOnSlowDisks(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, flush := range flushTimes() {
		t.Run(flush.String(), func(t *testing.T) {
			t.Parallel()
			median := func(side bool) int {
				runs := make([]int, 3)
				for i := range runs {
					runs[i] = writesOnSlowDisks(t, flush, side)
				}
				slices.Sort(runs)
				return runs[len(runs)/2]
			}
			without, with := median(false), median(true)
			t.Logf("%d writes with side disks, %d without", with, without)
			if with < without*9/10 {
				t.Error("side disks cost more than a tenth of the writes")
			}
		})
	}
}

// A log that fails over stays on an equally slow side disk for longer than HandOverAfter, although its primary works again.
func TestLeaderStaysOnAnEquallySlowSideDisk(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newLAN(t, Options{Side: true})
		leader := c.Leader("default")
		c.startTraffic(leader)
		c.keepsLeader(func() {
			c.SlowDisks(45 * time.Millisecond) // on slower disks, no follower would qualify as a successor
			// The sudden change can cause a failover of its own. If that were recent, the stall would count as its continuation.
			time.Sleep(20 * time.Second)
			c.Data(leader).Freeze()
			time.Sleep(time.Second)
			c.Thaw()
			time.Sleep(4 * time.Second)
			if got := c.failoverOf(leader); got.Active != "secondary" {
				t.Errorf("the log is not on its side disk: %+v", got)
			}
			time.Sleep(5 * time.Second)
		})

		// While the primary hangs, any follower with two working disks is better.
		c.Data(leader).Freeze()
		time.Sleep(15 * time.Second)
		if c.Leader("default") == leader {
			t.Error("the server still leads, although its data disk hangs")
		}
		c.Thaw()
		c.SlowDisks(0)
	})
}

// The leader stores an ACL change before it replicates the change. While that write blocks, no acknowledgement shows how
// fast the followers' disks are.
func TestLeaderBlockedInItsOwnWrite(t *testing.T) {
	t.Parallel()
	t.Run("all disks become slow", func(t *testing.T) {
		t.Parallel()
		virtual.Test(t, func(t *testing.T) {
			c := newLAN(t, Options{Side: true})
			c.SlowDisks(400 * time.Millisecond)
			c.keepsLeader(func() {
				c.set(settings.ACL, "false")
				time.Sleep(3 * time.Second)
			})
			c.SlowDisks(0)
		})
	})
	t.Run("the other disks are not clearly faster", func(t *testing.T) {
		t.Parallel()
		virtual.Test(t, func(t *testing.T) {
			c := newLAN(t, Options{Side: true})
			leader := c.Leader("default")
			c.SlowDisks(400 * time.Millisecond) // so the test writes complete long before the leader's write
			c.Data(leader).Slow(1200 * time.Millisecond)
			c.Side(leader).Slow(1200 * time.Millisecond)
			c.keepsLeader(func() {
				c.set(settings.ACL, "false")
				time.Sleep(3 * time.Second)
			})
			c.SlowDisks(0) // the others are then clearly faster than the leader's write in progress
		})
	})
	t.Run("only its disks hang", func(t *testing.T) {
		t.Parallel()
		virtual.Test(t, func(t *testing.T) {
			c := newLAN(t, Options{Side: true})
			leader, start := c.Leader("default"), time.Now()
			c.Data(leader).Freeze()
			c.Side(leader).Freeze()
			_, err := c.Node(c.others(leader)[0]).Apply(t.Context(), "default", kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.ACL: new("false")}})
			if err != nil || time.Since(start) > 450*time.Millisecond {
				t.Errorf("the write returned %v after %v", err, time.Since(start))
			}
		})
	})
}

func TestHungLeaderIsReplacedPromptly(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newLAN(t, Options{Side: true})
		for range 4 { // so that one server has its turn twice
			leader := c.Leader("default")
			c.Data(leader).Freeze()
			c.Side(leader).Freeze()
			start := time.Now()
			c.Put(leader, "k", "v")
			if c.LeaderOther("default", leader); time.Since(start) > 250*time.Millisecond {
				t.Errorf("%s was replaced after %v", leader, time.Since(start))
			}
			c.Thaw()
			c.awaitFailback()
			time.Sleep(3 * time.Second)
		}
	})
}

func TestSlowLeaderGivesWay(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newLAN(t, Options{})
		leader := c.Leader("default")
		c.startTraffic(leader)
		c.Data(leader).Slow(400 * time.Millisecond)
		c.LeaderOther("default", leader)
		c.SlowDisks(0)
	})
}

func TestLeaderStaysWhileAllLogsAreOnSideDisks(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newLAN(t, Options{Side: true})
		leader := c.Leader("default")
		c.startTraffic(leader)
		c.keepsLeader(func() {
			for _, name := range c.Names() {
				c.Data(name).Slow(150 * time.Millisecond)
			}
			time.Sleep(20 * time.Second)
		})
		recovered := c.others(leader)[1]
		c.Data(recovered).Slow(0)
		if next := c.LeaderOther("default", leader); next != recovered {
			t.Errorf("%s took over, but the disk of %s has recovered", next, recovered)
		}
		c.SlowDisks(0)
	})
}

func TestLeaderStaysWhileAllDisksHang(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, spareLeader := range map[string]bool{"everywhere": false, "on all followers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := newLAN(t, Options{Side: true})
				leader := c.Leader("default")
				c.startTraffic(leader)
				c.keepsLeader(func() {
					for _, name := range c.Names() {
						if name != leader || !spareLeader {
							c.Data(name).Freeze()
							c.Side(name).Freeze()
						}
					}
					time.Sleep(27 * time.Second)
					c.Thaw()
					time.Sleep(4 * time.Second)
					c.Put(leader, "k", "v")
				})
			})
		})
	}
}

// The time limit is what etcd needs in the median: its election timeout, one flush each at the candidate and at the voter,
// and two flushes for the write. On the slowest disks, the appends in progress take longer than the election timeout, so the
// limit allows for them instead.
func TestLostLeaderIsReplacedOnSlowDisks(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, flush := range flushTimes() {
		for _, side := range []bool{false, true} {
			t.Run(fmt.Sprint(flush, " side=", side), func(t *testing.T) {
				t.Parallel()
				virtual.Test(t, func(t *testing.T) {
					c := newLAN(t, Options{Side: side})
					leader := c.Leader("default")
					c.SlowDisks(flush)
					tr := c.startTraffic(c.others(leader)...)
					time.Sleep(2*time.Second + 13*flush/2)
					before := c.term()
					c.Isolate(leader, true)
					tr.stop()
					took := c.awaitWrite(time.Minute, c.others(leader)...)
					t.Logf("first write after %v", took)
					if limit, terms := max(1300*time.Millisecond, 2*flush)+4*flush, c.term()-before; took > limit || terms != 1 {
						t.Errorf("first write after %v and %d terms, want at most %v and one term", took, terms, limit)
					}
					c.SlowDisks(0)
				})
			})
		}
	}
}

// No write has shown how slow the disks are, so the election timeouts can adapt only through failed election rounds.
func TestElectionFinishesAtAnyLatency(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		servers int
		flushes []time.Duration // of the survivors
	}{
		"equal disks":                      {3, []time.Duration{2 * time.Second, 2 * time.Second}},
		"one fast disk":                    {3, []time.Duration{0, 2 * time.Second}},
		"five servers":                     {5, []time.Duration{time.Second, time.Second, 2 * time.Second, 3 * time.Second}},
		"a vote outlasts a call's timeout": {3, []time.Duration{6 * time.Second, 6 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := newLAN(t, Options{Servers: tc.servers})
				leader := c.Leader("default")
				rest, start, before := c.others(leader), time.Now(), c.term()
				for i, name := range rest {
					c.Data(name).Slow(tc.flushes[i])
				}
				c.Isolate(leader, true)
				for committed := c.partition(leader).LastIndex; !slices.ContainsFunc(rest, func(name string) bool { return c.partition(name).CommitIndex > committed }); {
					if time.Sleep(100 * time.Millisecond); time.Since(start) > 20*slices.Max(tc.flushes) {
						t.Fatalf("nothing is committed after %v and %d terms", time.Since(start), c.term()-before)
					}
				}
				t.Logf("first commit after %v and %d terms", time.Since(start), c.term()-before)
				c.SlowDisks(0)
			})
		})
	}
}

// The leader's path drops large packets, while its heartbeats pass.
func TestLeaderThatCommitsNothingStepsDown(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWAN(t, 3)
		w.lead("a")
		time.Sleep(3 * time.Second)
		before := w.term()
		defer w.links.DropLarge(1448, virtual.Way{From: "a", To: "b"}, virtual.Way{From: "a", To: "c"})()
		var large sync.WaitGroup
		defer large.Wait()
		large.Go(func() {
			_, _ = w.Node("a").Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "large", Value: []byte(strings.Repeat("x", 4000))}) // it cannot reach any leader
		})
		time.Sleep(100 * time.Millisecond)
		t.Logf("writes resume after %v", w.awaitWrite(6500*time.Millisecond, "b", "c"))
		time.Sleep(time.Minute)
		w.Put("b", "k", "v")
		if terms := w.term() - before; terms != 1 || State(w.Node("b"), "default") != "Leader" { // b is the preferred successor
			t.Errorf("after %d terms, a is the %s and b the %s", terms, State(w.Node("a"), "default"), State(w.Node("b"), "default"))
		}
	})
}

// The disks of whichever server leads keep hanging for a moment.
func TestDepositionsBackOff(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newLAN(t, Options{Side: true})
		before := c.term()
		const hangs = 30
		for range hangs {
			leader := c.Leader("default")
			c.Data(leader).Freeze()
			c.Side(leader).Freeze()
			c.Put(leader, "k", "v")
			time.Sleep(300 * time.Millisecond)
			c.Thaw()
			time.Sleep(100 * time.Millisecond)
		}
		if terms := c.term() - before; terms < 2 || terms > hangs/2 {
			t.Errorf("%d hangs caused %d elections", hangs, terms)
		}
	})
}
