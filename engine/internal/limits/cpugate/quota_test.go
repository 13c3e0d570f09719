// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/cpus"
)

const period = 100 * time.Millisecond

func quotaOf(count float64) cpus.Quota {
	if count == 0 {
		return cpus.Quota{}
	}
	return cpus.Quota{Time: time.Duration(count * float64(period)), Period: period}
}

// A process has a gate with two turns and a quota, which nothing enforces.
type process struct {
	gate  *Gate
	quota cpus.Quota
	start time.Time
	other float64 // the CPUs that work outside the gate uses

	gated   atomic.Int64 // CPU time
	writing atomic.Bool
	writes  atomic.Uint64
}

func newProcess(quota, other float64) *process {
	p := &process{gate: New(2, nil), quota: quotaOf(quota), start: time.Now(), other: other}
	p.writing.Store(true)
	p.gate.FollowQuota(p, p.countWrites)
	return p
}

func (p *process) Quota() cpus.Quota { return p.quota }

func (p *process) Used() time.Duration {
	return time.Duration(p.gated.Load()) + time.Duration(p.other*float64(time.Since(p.start)))
}

func (p *process) countWrites() uint64 {
	if p.writing.Load() {
		return p.writes.Add(1)
	}
	return p.writes.Load()
}

func (p *process) compute(ctx context.Context, steps int) {
	_ = compute(ctx, steps, slice, func() { p.gated.Add(int64(slice)) }) // it fails when the test ends
}

// flood keeps the gate busy until the test ends. It returns when the process has used what it had saved.
func (p *process) flood(t *testing.T) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	ctx := p.gate.For(t.Context(), client(1, 1))
	for range 20 {
		wg.Go(func() {
			for ctx.Err() == nil {
				p.compute(ctx, 10)
			}
		})
	}
	time.Sleep(2 * time.Second)
}

// gatedCPUs returns how many CPUs the gate's work uses during the next periods.
func (p *process) gatedCPUs(periods int) float64 {
	before := p.gated.Load()
	length := time.Duration(periods) * period
	time.Sleep(length)
	return float64(p.gated.Load()-before) / float64(length)
}

// It fails without the call of restsLocked, without the pacer's due, and if the pacer ignores writes.
func TestShareOfAFloodUnderAQuota(t *testing.T) {
	for name, tc := range map[string]struct {
		quota, other float64
		writing      bool
		want         float64
	}{
		"no quota":              {0, 0.1, true, 2},
		"no writes":             {0.5, 0.1, false, 2},
		"a quarter of a CPU":    {0.25, 0, true, 0.25 * targetShare},
		"half a CPU":            {0.5, 0, true, 0.5 * targetShare},
		"more than one CPU":     {1.5, 0, true, 1.5 * targetShare},
		"other work counts":     {0.5, 0.2, true, 0.5*targetShare - 0.2},
		"other work uses it up": {0.5, 0.5, true, 0.5 * minShare},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newProcess(tc.quota, tc.other)
			p.writing.Store(tc.writing)
			p.flood(t)
			if got := p.gatedCPUs(20); math.Abs(got-tc.want) > 0.01 {
				t.Errorf("%s: the flood uses %.3f CPUs, want %.3f", name, got, tc.want)
			}
		})
	}
}

// It fails if the balance has no upper bound.
func TestFloodExhaustsNoPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.5, 0)
		for range 60 {
			p.compute(p.gate.For(t.Context(), client(2, 1)), 1)
			time.Sleep(writeMemory / 2)
		}
		p.flood(t)
		for i := range 50 {
			if got := p.gatedCPUs(1); got >= 0.5 {
				t.Fatalf("the flood uses %.3f CPUs in period %d", got, i)
			}
			time.Sleep(7 * slice) // the periods of the kernel may start at any time
		}
	})
}

// It fails if the balance has no lower bound.
func TestDebtIsRepaidWithinTwoPeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.5, 0)
		p.flood(t)
		p.gated.Add(int64(time.Minute))
		time.Sleep(2 * period)
		if got := p.gatedCPUs(10); got < 0.4 {
			t.Errorf("the flood uses %.3f CPUs", got)
		}
	})
}

func TestBurstWithinTheQuotaIsNotDelayed(t *testing.T) {
	for _, pause := range []time.Duration{2 * period, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			p := newProcess(0.5, 0)
			ctx := p.gate.For(t.Context(), client(1, 1))
			for range 5 {
				if took := timed(func() { p.compute(ctx, 50) }); took != 50*slice {
					t.Errorf("with pauses of %v, 50 slices took %v", pause, took)
				}
				time.Sleep(pause)
			}
		})
	}
}

func TestOnlyRecentWritesMakeTheGateRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.5, 0)
		p.writing.Store(false)
		ctx := p.gate.For(t.Context(), client(1, 1))
		p.compute(ctx, 1)
		p.writes.Add(1)
		time.Sleep(writeMemory)
		if took := timed(func() { p.compute(ctx, 500) }); took != 500*slice {
			t.Errorf("after an old write, 500 slices took %v", took)
		}

		p.flood(t)
		p.writes.Add(1)
		if got := p.gatedCPUs(9); got > 0.5 {
			t.Errorf("after a write, the flood uses %.3f CPUs", got)
		}
		time.Sleep(2 * period)
		if got := p.gatedCPUs(10); got < 1.9 {
			t.Errorf("long after a write, the flood uses %.3f CPUs", got)
		}
	})
}

// It fails without maxOwed.
func TestLongTurnCausesNoLongRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.5, 1)
		ctx := p.gate.For(t.Context(), client(1, 1))
		p.compute(ctx, 200)
		_ = compute(ctx, 1, period, nil)
		if took := timed(func() { _ = compute(ctx, 1, 0, nil) }); took != maxOwed {
			t.Errorf("the next turn started after %v", took)
		}
	})
}

// It fails if the pacer does not lend.
func TestShortWorkOvertakesARest(t *testing.T) {
	for name, other := range map[string]budget.Client{"token": client(2, 1), "host": client(1, 2)} {
		synctest.Test(t, func(t *testing.T) {
			p := newProcess(0.5, 0.5)
			p.flood(t)
			if took := timed(func() { p.compute(p.gate.For(t.Context(), other), 10) }); took > 11*slice {
				t.Errorf("10 slices of another %s took %v", name, took)
			}
		})
	}
}

// It fails if the pacer lends without a limit.
func TestNewClientsDoNotPreventRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.5, 0)
		var clients sync.WaitGroup
		t.Cleanup(clients.Wait)
		for token := range 500 {
			clients.Go(func() { p.compute(p.gate.For(t.Context(), client(token, 1)), 10) })
		}
		time.Sleep(time.Second)
		if got := p.gatedCPUs(20); math.Abs(got-0.5*targetShare) > 0.01 {
			t.Errorf("they use %.3f CPUs", got)
		}
	})
}

// It fails if the pacer charges the length of the turn.
func TestClientIsNotChargedWhileTheProcessIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.5, 0)
		ctx := p.gate.For(t.Context(), client(2, 1))
		_ = compute(ctx, 1, 5*time.Second, nil) // it uses no CPU time
		p.flood(t)
		if took := timed(func() { p.compute(ctx, 10) }); took > 11*slice {
			t.Errorf("its next 10 slices took %v", took)
		}
	})
}

// It fails if Crowded ignores a rest.
func TestRestingGateIsCrowded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.5, 0)
		p.flood(t)
		ctx := p.gate.For(t.Context(), client(2, 1))
		for range 20 {
			synctest.Sleep(slice / 2)
			if !Crowded(ctx, large) {
				t.Fatal("the gate is not crowded during a flood")
			}
		}
	})
}

// It fails without the pacer's starves.
func TestLoansDoNotStopOtherKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0.25, 0.25)
		var clients sync.WaitGroup
		t.Cleanup(clients.Wait)
		var exported atomic.Int64
		clients.Go(func() {
			var pass Pass
			defer pass.End()
			for pass.Step(t.Context(), p.gate, Transfer, client(1, 1)) == nil {
				time.Sleep(slice)
				p.gated.Add(int64(slice))
				exported.Add(1)
			}
		})
		time.Sleep(5 * time.Second) // it has used its head start
		for token := range 1000 {
			clients.Go(func() { p.compute(p.gate.For(t.Context(), client(2+token, 1)), 10) })
		}
		time.Sleep(time.Second)
		before := exported.Load()
		time.Sleep(2 * time.Second)
		if turns := exported.Load() - before; turns < 10 {
			t.Errorf("an established client had %d turns in two seconds", turns)
		}
	})
}
