// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// In these tests, a goroutine uses a CPU by sleeping in virtual time.

const large = freeEffort + 1

func client(token, host int) budget.Client {
	address := netip.AddrFrom4([4]byte{10, 0, byte(host >> 8), byte(host)})
	return budget.Token(fmt.Sprint(token)).At(budget.Address(address))
}

// compute takes steps of a length, and calls use for each.
func compute(ctx context.Context, steps int, step time.Duration, use func()) error {
	work := Begin(ctx)
	defer work.Done()
	for range steps {
		if err := work.Spend(large); err != nil {
			return err
		}
		if use != nil {
			use()
		}
		time.Sleep(step)
	}
	return nil
}

// flood keeps n computations of a client going, each of ten steps, and returns the time that they have used.
func flood(t *testing.T, g *Gate, c budget.Client, n int, step time.Duration) *atomic.Int64 {
	var used atomic.Int64
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	ctx := g.For(t.Context(), c)
	for range n {
		wg.Go(func() {
			for ctx.Err() == nil {
				_ = compute(ctx, 10, step, func() { used.Add(int64(step)) })
			}
		})
	}
	synctest.Wait()
	return &used
}

func timed(do func()) time.Duration {
	start := time.Now()
	do()
	return time.Since(start)
}

// Whatever arrives and is canceled, all turns are in use while work waits, and the work in progress is bounded.
func TestTurnsAreUsedAndBounded(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			width := 1 + random.IntN(3)
			g := New(width, nil)
			var unfinished, busy, started atomic.Int64
			for range 80 {
				ctx, cancel := context.WithTimeout(g.For(t.Context(), client(random.IntN(4), random.IntN(20))), time.Duration(random.IntN(900))*slice)
				defer cancel()
				delay, steps, step := time.Duration(random.IntN(50))*slice, 1+random.IntN(20), time.Duration(1+random.IntN(8))*slice/4
				go func() {
					time.Sleep(delay)
					unfinished.Add(1)
					defer unfinished.Add(-1)
					work := Begin(ctx)
					defer work.Done()
					for i := 0; i < steps && work.Spend(large) == nil; i++ {
						if i == 0 {
							started.Add(1)
							defer started.Add(-1)
						}
						busy.Add(1)
						time.Sleep(step)
						busy.Add(-1)
					}
				}()
			}
			for range 1000 {
				synctest.Sleep(slice)
				if busy.Load() != min(unfinished.Load(), int64(width)) || started.Load() > int64(startedPerCPU*width) {
					t.Errorf("seed %d: of %d computations, %d run and %d have started, on %d CPUs", seed, unfinished.Load(), busy.Load(), started.Load(), width)
					break
				}
			}
			time.Sleep(time.Second)
			if g.mu.running != 0 || g.mu.queue.tickets != 0 || g.mu.started[computation].Len() != 0 {
				t.Errorf("seed %d: the idle gate is not empty", seed)
			}
		})
	}
}

// Tokens get equal time, and so do the hosts of each, however many requests they send and however long a step takes.
func TestTimeIsSharedByTokenAndThenByHost(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			const duration = 4 * time.Second
			random, g := rand.New(rand.NewPCG(seed, 2)), New(1, nil)
			used := make([][]*atomic.Int64, 2+random.IntN(2))
			for token := range used {
				for host := range 1 + random.IntN(3) {
					step := time.Duration(1+random.IntN(12)) * slice / 4
					used[token] = append(used[token], flood(t, g, client(token, host), 2+random.IntN(20), step))
				}
			}
			time.Sleep(duration)
			for token, hosts := range used {
				want := duration / time.Duration(len(used)*len(hosts))
				for host := range hosts {
					if got := time.Duration(hosts[host].Load()); (got - want).Abs() > 3*credit {
						t.Errorf("seed %d: host %d of token %d has used %v, want %v", seed, host, token, got, want)
					}
				}
			}
		})
	}
}

func TestWhatOvertakesABacklog(t *testing.T) {
	heavy := client(1, 1)
	short := func(ctx context.Context) error { return compute(ctx, 10, slice, nil) }
	for name, tc := range map[string]struct {
		client budget.Client
		do     func(context.Context) error
		within time.Duration
	}{
		"another token": {client(2, 1), short, 12 * slice},
		"another host":  {client(1, 2), short, 12 * slice},
		"small work":    {heavy, func(ctx context.Context) error { return Begin(ctx).Spend(freeEffort) }, 0},
		"a large body":  {heavy, func(ctx context.Context) error { return Decode(ctx, large, func() error { return nil }) }, 2 * slice},
		"a result in memory": {heavy, func(ctx context.Context) error {
			work := Continue(ctx)
			defer work.Done()
			return work.Spend(large)
		}, 11 * slice},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := New(1, nil)
			flood(t, g, heavy, 50, slice)
			time.Sleep(time.Second + slice/2)
			var err error
			if took := timed(func() { err = tc.do(g.For(t.Context(), tc.client)) }); err != nil || took > tc.within {
				t.Errorf("%s took %v, want at most %v: %v", name, took, tc.within, err)
			}
		})
	}
}

func TestDecodingLeavesTurnsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := New(2, nil).For(t.Context(), client(1, 1))
		var bodies sync.WaitGroup
		defer bodies.Wait()
		for range 5 {
			bodies.Go(func() { _ = Decode(ctx, large, func() error { time.Sleep(time.Second); return nil }) })
		}
		synctest.Wait()
		if took := timed(func() { _ = compute(ctx, 10, slice, nil) }); took != 10*slice {
			t.Errorf("a computation took %v", took)
		}
	})
}

func TestWorkOfOneHostRunsInOrder(t *testing.T) {
	for _, start := range []func(context.Context) *Work{Begin, Continue} {
		synctest.Test(t, func(t *testing.T) {
			ctx, began := New(1, nil).For(t.Context(), client(1, 1)), time.Now()
			var all sync.WaitGroup
			defer all.Wait()
			for i := range 10 {
				all.Go(func() {
					work := start(ctx)
					defer work.Done()
					for range 3 {
						_ = work.Spend(large)
						time.Sleep(slice)
					}
					if took := time.Since(began); took != time.Duration(3*(i+1))*slice {
						t.Errorf("computation %d was done after %v", i, took)
					}
				})
				synctest.Wait()
			}
		})
	}
}

func TestCanceledWaitersCostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(1, nil)
		own := g.For(t.Context(), client(1, 1))
		go func() { _ = compute(own, 1, time.Second, nil) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(own, time.Second/2)
		defer cancel()
		for range 100 {
			go func() {
				if err := compute(ctx, 1, time.Second, nil); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("a canceled waiter got %v", err)
				}
			}()
		}
		synctest.Wait()
		if took := timed(func() { _ = compute(own, 1, 0, nil) }); took != time.Second {
			t.Errorf("the work behind them waited for %v", took)
		}
	})
}

func TestSharedResultDoesNotInheritABacklog(t *testing.T) {
	for depth := range 3 {
		synctest.Test(t, func(t *testing.T) {
			g := New(1, nil)
			flood(t, g, client(1, 1), 50, slice)
			ctx, outer := Share(g.For(t.Context(), client(1, 1)))
			go func() {
				defer outer.Finish()
				for range depth {
					var inner *Shared
					ctx, inner = Share(ctx)
					defer inner.Finish()
				}
				_ = compute(ctx, 10, slice, nil)
			}()
			synctest.Wait()
			if took := timed(func() { _ = outer.Wait(g.For(t.Context(), client(2, 1))) }); took > credit {
				t.Errorf("with %d inner results, another client waited for %v", depth, took)
			}
		})
	}
}

func TestSlowPeerKeepsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(1, nil)
		var slow, next Pass
		defer slow.End()
		defer next.End()
		_ = slow.Step(t.Context(), g, Transfer, client(1, 1))
		if took := timed(func() { _ = next.Step(t.Context(), g, Transfer, client(1, 1)) }); took != slice || !slow.Expired() {
			t.Errorf("the next step waited for %v", took)
		}
	})
}

func TestIdleAccountsAreForgotten(t *testing.T) {
	g := New(1, nil)
	for host := range 3 * idleAccounts {
		_ = compute(g.For(t.Context(), client(host, host)), 1, 0, nil)
	}
	if n := len(g.mu.queue.accounts); n > idleAccounts {
		t.Errorf("%d accounts are remembered", n)
	}
}

func TestThreadsYieldOnlyAfterAWrite(t *testing.T) {
	g := New(1, nil)
	yields := func() (n int) {
		for range 4 * yieldsPerWrite {
			g.mu.used += slice / 2
			if g.yieldsLocked() {
				n++
			}
		}
		return n
	}
	before := yields()
	g.NoteWrite()
	if after := yields(); before != 0 || after != yieldsPerWrite {
		t.Errorf("%d yields before a write, and %d after it", before, after)
	}
}
