// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

type soakRecord struct {
	Format int `json:"format"`
}

var soakFile = nodedir.NewRecord(nodedir.SoakFile, func(r *soakRecord) *int { return &r.Format })

// soaking mirrors whether soakFile exists. The status reads pending without the lock, because the boot disk may hang.
type soaking struct {
	changing sync.Mutex
	pending  atomic.Bool
}

// SetSoak implements agentapi.Soaks. A removal is not synced, because a record that returns only repeats the wait.
func (a *Agent) SetSoak(_ context.Context, s agentapi.Soak) (agentapi.Soak, error) {
	a.soaking.changing.Lock()
	defer a.soaking.changing.Unlock()
	if s.Pending {
		if err := soakFile.Save(a.opts.Dir, soakRecord{}); err != nil {
			return s, err
		}
	} else if err := os.Remove(soakFile.Path(a.opts.Dir)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return s, err
	}
	a.soaking.pending.Store(s.Pending)
	return s, nil
}

// loadSoak restores what the previous agent recorded. Only the existence of the record matters, so it may be damaged.
func (a *Agent) loadSoak() error {
	_, found, err := soakFile.Load(a.opts.Dir)
	if statefile.IsUnusable(err) {
		found, err = true, nil
	}
	a.soaking.pending.Store(found)
	return err
}

// pendingSoak lists the wait among the node's pending operations, so that a plan is not empty until an apply has completed it.
func (a *Agent) pendingSoak() []agentapi.Operation {
	if !a.soaking.pending.Load() {
		return nil
	}
	return []agentapi.Operation{{Part: agentapi.PartEngine, Text: "wait until it has stayed healthy for rollout.min_healthy_time"}}
}
