// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// A cost is CPU time in milliseconds, and bytes written to TCP connections and files.
type cost struct{ cpu, written float64 }

type costs map[*node]cost

func (c costs) sum(nodes []*node) (sum cost) {
	for _, n := range nodes {
		sum.cpu += c[n].cpu
		sum.written += c[n].written
	}
	return sum
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }

// totals returns the costs of the nodes since their start.
func (b *testbed) totals() costs {
	all := costs{}
	for _, n := range b.nodes() {
		cpu, _ := n.CPU() // testbed.exited reports a node that has exited
		all[n] = cost{milliseconds(cpu), float64(n.Written())}
	}
	return all
}

// A window is a period of time, and what the nodes spent in it.
type window struct {
	length            time.Duration
	spent, background costs // background is per second
}

// meter starts a window. The function that it returns ends it.
func (b *testbed) meter() func() window {
	start, before := time.Now(), b.totals()
	return func() window {
		w := window{spent: b.totals(), length: time.Since(start), background: b.background}
		for n, after := range w.spent {
			w.spent[n] = cost{after.cpu - before[n].cpu, after.written - before[n].written}
		}
		return w
	}
}

// net returns what nodes spent beyond their background. The floor keeps noise from producing a cost of zero, and with
// it an arbitrary ratio.
func (w window) net(nodes ...*node) cost {
	spent, background, seconds := w.spent.sum(nodes), w.background.sum(nodes), w.length.Seconds()
	return cost{max(spent.cpu-background.cpu*seconds, spent.cpu/10), max(spent.written-background.written*seconds, spent.written/10)}
}

// writeMeanwhile calls f while a probe writes an unrelated key at the leader.
func (b *testbed) writeMeanwhile(ctx context.Context, f func() error) (window, probeResult, error) {
	leader, _, err := b.roles(ctx)
	if err != nil {
		return window{}, probeResult{}, err
	}
	stop, err := probe{IP: leader.ip, Token: b.appToken, Timeout: b.timeout}.start(ctx)
	if err != nil {
		return window{}, probeResult{}, fmt.Errorf("starting the unrelated writes: %w", err)
	}
	end := b.meter()
	failed := f()
	writes, err := stop()
	return end(), writes, errors.Join(failed, err)
}

// observe calls f, and records the slowest unrelated write meanwhile. It returns f's window even if f fails.
func (t *trial) observe(ctx context.Context, f func() error) (window, error) {
	if err := t.calibrate(ctx); err != nil {
		return window{}, err
	}
	w, writes, err := t.writeMeanwhile(ctx, f)
	for _, text := range writes.Errors {
		t.fail(errors.New(text))
	}
	for _, text := range writes.Wrong {
		t.fail(wrongf("%s", text))
	}
	if writes.Slowest > 0 {
		t.record(slowestWrite, milliseconds(writes.Slowest))
	}
	return w, err
}

// calibrate measures what the idle nodes and the unrelated writes cost, unless that is known. It takes the median of
// three windows, because one may include a garbage collection.
func (b *testbed) calibrate(ctx context.Context) error {
	if b.background != nil {
		return nil
	}
	cpu, written := map[*node][]float64{}, map[*node][]float64{}
	for range 3 {
		w, _, err := b.writeMeanwhile(ctx, func() error { return sleep(ctx, b.duration) })
		if err != nil {
			return fmt.Errorf("measuring the idle cluster: %w", err)
		}
		for n, spent := range w.spent {
			cpu[n], written[n] = append(cpu[n], spent.cpu/w.length.Seconds()), append(written[n], spent.written/w.length.Seconds())
		}
	}
	b.background = costs{}
	for n := range cpu {
		b.background[n] = cost{targets.Median(cpu[n]), targets.Median(written[n])}
	}
	return nil
}

// settle waits until the nodes use less than a fifth of a CPU beyond their background, but not longer than limit.
func (b *testbed) settle(ctx context.Context, limit time.Duration) error {
	for start := time.Now(); time.Since(start) < limit; {
		end := b.meter()
		if err := sleep(ctx, b.duration/5); err != nil {
			return err
		}
		if w := end(); w.net(b.nodes()...).cpu < milliseconds(w.length)/5 {
			break
		}
	}
	return nil
}

// rest follows the loading of data. It waits until all servers have the data and are idle, and calibrates again.
func (b *testbed) rest(ctx context.Context) error {
	if _, err := b.replicate(ctx); err != nil {
		return err
	}
	if err := b.settle(ctx, 10*b.duration); err != nil {
		return err
	}
	b.background = nil
	return b.calibrate(ctx)
}

// memory returns the highest resident and peak memory among nodes, in megabytes.
func memory(nodes ...*node) (resident, peak float64) {
	for _, n := range nodes {
		u, _ := harness.Total(n.Process) // testbed.exited reports a node that has exited
		resident, peak = max(resident, float64(u.Resident)/1e6), max(peak, float64(u.Peak)/1e6)
	}
	return resident, peak
}
