// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// raiseLevel allows the engines to write the formats that they do not enable by themselves, now that all of them support those.
// It runs after the restarts, because engines can be rolled back only until then. A failure does not fail the apply, and the
// next apply tries again.
func (w *Apply) raiseLevel(ctx context.Context) error {
	creates := w.Ownership != nil
	if w.Want.KeepLevel || !creates && len(w.Plan.In(plan.StageLevel)) == 0 {
		return nil
	}
	if len(w.Skipped()) > 0 { // a skipped node may return with an older binary
		return nil
	}
	nodes := observe.Agents(ctx, w.Platform, w.active())
	for _, p := range nodes.Partitions() {
		leader := nodes.LeaderOf(p)
		if leader == "" {
			continue
		}
		if err := w.raiseIn(ctx, observe.Nodes{leader: nodes[leader]}, p); err != nil && ctx.Err() == nil {
			w.Step("the partition %s keeps writing the format of the previous version: %v", p, err)
		}
	}
	return ctx.Err()
}

func (w *Apply) raiseIn(ctx context.Context, leader observe.Nodes, partition string) error {
	c, err := leader.Client(w.Platform)
	if err != nil {
		return err
	}
	defer c.Close()
	if behind, err := levelBehind(ctx, c, partition); err != nil || !behind {
		return err
	}
	w.Step("%s", plan.RaisesLevel(partition))
	return c.RaiseLevel(ctx, partition)
}

// levelBehind reports whether a server knows formats that the partition may not write yet.
func levelBehind(ctx context.Context, c *api.Client, partition string) (bool, error) {
	is, err := c.Level(ctx, partition)
	return slices.Max(append(slices.Collect(maps.Values(is.Servers)), 0)) > is.Level, err
}

// levelTimeout limits how long a refresh waits for the levels.
const levelTimeout = 3 * time.Second

// LevelRaised reports whether every partition may write the newest formats that its servers know. It returns last if
// that cannot be determined.
func LevelRaised(ctx context.Context, p platform.Platform, nodes observe.Nodes, last bool) bool {
	if len(nodes.Health().Ready) < len(nodes) { // a leader would wait for the missing servers
		return last
	}
	ctx, cancel := context.WithTimeout(ctx, levelTimeout)
	defer cancel()
	for _, partition := range nodes.Partitions() {
		leader := nodes.LeaderOf(partition)
		if leader == "" {
			return last
		}
		c, err := observe.Nodes{leader: nodes[leader]}.Client(p)
		if err != nil {
			return last
		}
		behind, err := levelBehind(ctx, c, partition)
		c.Close()
		if err != nil {
			return last
		}
		if behind {
			return false
		}
	}
	return true
}
