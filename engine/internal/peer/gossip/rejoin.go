// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// settleProbes is SettleTime in probe intervals. It exceeds the 30 intervals between two full state exchanges.
	settleProbes = 45
	// maxAwaited is how many remembered members are contacted per round. Any member that responds knows the others.
	maxAwaited = 16
	// maxDials bounds the concurrent connections of reachable.
	maxDials = 32
)

// SettleTime is how long a live node may take to become a member of a pool that has just started.
func (p *Pool) SettleTime() time.Duration { return settleProbes * p.cfg.Probe }

// awaited returns the members from before the start that the pool has not heard of yet. Servers that restart together find each other
// first, and client nodes that did not notice the restart have no reason to join again.
func (p *Pool) awaited() []Seed {
	if time.Since(p.started) > p.SettleTime() {
		return nil
	}
	return p.missing(slices.Clone(p.savedSeeds()))
}

func sample(seeds []Seed, n int) []Seed {
	rand.Shuffle(len(seeds), func(i, j int) { seeds[i], seeds[j] = seeds[j], seeds[i] })
	return seeds[:min(n, len(seeds))]
}

// reachable returns the distinct seeds that accept a connection. serf joins one seed at a time, so each dead one would delay the rest.
func (p *Pool) reachable(ctx context.Context, seeds []Seed) []Seed {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxDials) // one per dial; never closed
	found := make([]Seed, len(seeds))
	for i, s := range seeds {
		if slices.Index(seeds, s) < i {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, 2*dialTime)
			defer cancel()
			conn, err := p.cfg.Dial(ctx, s.Name, s.Address)
			if err != nil {
				p.log.Debug("cannot reach a seed", "seed", s, "error", err)
				return
			}
			_ = conn.Close() // nothing was sent
			found[i] = s
		})
	}
	wg.Wait()
	return slices.DeleteFunc(found, func(s Seed) bool { return s == Seed{} })
}
