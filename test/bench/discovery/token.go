// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
)

// tokensPerRun is the number of tokens that one run creates.
const tokensPerRun = 5

var (
	creationCPU = figure{"server CPU for its creation", millis}
	nextReadCPU = figure{"server CPU for the next read of all other tokens", millis}
)

// newToken creates tokens while others are in use: each of those holds a watch at a client node, and reads at the leader. The
// reads are reported with and without a creation before them, because the difference of the two can be less than the noise.
func newToken(ctx context.Context, t *trial) error {
	return t.withKeyFleet(ctx, t.size.hosts(), 1, func(f *keyFleet) error {
		leader, _, err := t.roles(ctx)
		if err != nil {
			return err
		}
		read := func() error {
			return each(ctx, t.size.hosts(), 4, func(ctx context.Context, i int) error {
				c := t.app(leader)
				c.token = t.watcherTokens[i]
				_, err := realAgent{c, t.staleKeys}.Watch(ctx, watchedKey(0), 0)
				return err
			})
		}
		pause := func() error { return sleep(ctx, t.duration/5) }
		create := func() error {
			return errors.Join(t.root(leader).put(ctx, "/v1/acl/token", appToken(uuid.NewV4().String()), nil), pause())
		}
		err = errors.Join(f.add(ctx, t.size.hosts(), t.realAgents), read())
		if err != nil {
			return err
		}
		return t.repeat(ctx, func() error {
			cpu, err := t.medianCPU(tokensPerRun, pause, read, create, read)
			if err != nil {
				return err
			}
			t.record(creationCPU, max(cpu[2]-cpu[0], cpu[2]/10))
			t.record(nextReadCPU, cpu[3])
			t.record(figure{"the same reads without a new token", millis}, cpu[1])
			return nil
		})
	})
}

// medianCPU repeats a sequence of steps, and returns the servers' median CPU time for each.
func (t *trial) medianCPU(times int, steps ...func() error) (medians []float64, err error) {
	spent := make([][]float64, len(steps))
	for range times {
		for i, step := range steps {
			end := t.meter()
			err = step()
			if err != nil {
				return nil, err
			}
			spent[i] = append(spent[i], end().spent.sum(t.servers).cpu)
		}
	}
	for _, all := range spent {
		medians = append(medians, targets.Median(all))
	}
	return medians, nil
}
