// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// agentCauses keeps the last problem that has stopped each agent's work. An agent forgets it within seconds if its retry omits the
// failed step, as it does for growing a file system. It is safe for concurrent use.
type agentCauses struct {
	mu    sync.Mutex
	nodes map[string]agentapi.Problem
}

func (c *agentCauses) note(node string, problems []agentapi.Problem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodes == nil {
		c.nodes = map[string]agentapi.Problem{}
	}
	for _, p := range problems {
		if !p.Beside {
			c.nodes[node] = p
		}
	}
}

func (c *agentCauses) all() map[string]agentapi.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.nodes)
}

// checkHostWork fails with the cause of each agent that has met a problem and still has work to do.
func (w *Apply) checkHostWork(ctx context.Context) error {
	causes := w.causes.all()
	names := slices.Sorted(maps.Keys(causes))
	pending := observe.Pendings(ctx, w.cluster(), names)
	var errs []error
	for _, name := range names {
		if left := pending[name].Operations; len(left) > 0 {
			p := causes[name]
			errs = append(errs, fmt.Errorf("node %s: %s: %w", name, left[0], &problem.Cause{What: p.What, Why: p.Why, Next: p.Next}))
		}
	}
	return errors.Join(errs...)
}
