// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A new cluster accepts no clients until an apply opens it: putSpecs marks its stores as closed, restore loads the data, and
// applySettings writes the settings and opens the cluster in one step. If a creation fails before that step, no client has
// written to the cluster.

// awaitsSetup reports whether stores that are created now must refuse clients. Marking a store in this way has no effect in
// a cluster that has already been opened.
func (w *Apply) awaitsSetup(ctx context.Context) bool {
	if w.First || w.unopened != nil || w.Restore && w.Want.NeedsSetup() {
		return true
	}
	return len(observe.Agents(ctx, w.Platform, w.active()).AwaitingSetup()) > 0
}

// closedServers returns the servers that await the setup, if a majority confirms that it is pending.
func (w *Apply) closedServers(ctx context.Context) (observe.Nodes, api.Setup, error) {
	nodes := observe.Agents(ctx, w.Platform, w.active())
	closed := nodes.AwaitingSetup()
	if len(closed) == 0 {
		for _, n := range nodes {
			if n.Status.Engine.Stores != nil && !n.Client() {
				return nil, api.Setup{}, nil
			}
		}
		return nil, api.Setup{}, fmt.Errorf("read the state of the setup: %w", observe.ErrNoEngine)
	}
	setup, err := closed.Setup(ctx, w.Platform)
	if err != nil {
		return nil, setup, fmt.Errorf("read the state of the setup: %w", err)
	}
	if !setup.Pending {
		closed = nil
	}
	return closed, setup, nil
}

// open writes the settings, which opens the cluster, and waits until every server has applied them.
func (w *Apply) open(ctx context.Context, closed observe.Nodes, setup api.Setup, settings map[string]*string) error {
	if w.Want.RestoreFrom != "" && setup.Restored == nil && closed.Keys() == 0 {
		return errors.New("the cluster stays closed to clients: its restore is not recorded")
	}
	w.Step("%s", plan.Opens(w.Want))
	if err := w.recordOpening(ctx); err != nil {
		return err
	}
	c, err := closed.Client(w.Platform)
	if err != nil {
		return fmt.Errorf("open the cluster: %w", err)
	}
	defer c.Close()
	if err := c.CompleteSetup(ctx, settings); err != nil {
		return fmt.Errorf("open the cluster: %w", err)
	}
	for {
		if closed = observe.Agents(ctx, w.Platform, closed.Names()).AwaitingSetup(); len(closed) == 0 {
			return ctx.Err()
		}
		if !retry.Sleep(ctx, w.pollInterval()) {
			return fmt.Errorf("nodes %s do not accept clients yet: %w", strings.Join(closed.Names(), ", "), context.Cause(ctx))
		}
	}
}

// warnOfOpenBootstrap adds a notice if the apply leaves a cluster in which any client can create a management token.
func (w *Apply) warnOfOpenBootstrap(ctx context.Context) {
	if observe.Agents(ctx, w.Platform, w.active()).BootstrapOpen(ctx, w.Platform, w.Want.Settings) {
		w.Notices = append(w.Notices, plan.OpenBootstrap())
	}
}
