// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

type applyRecord struct {
	Format int `json:"format"`
	agentapi.Applying
}

var applyFile = nodedir.NewRecord(nodedir.ApplyFile, func(r *applyRecord) *int { return &r.Format })

// applying tracks the apply that is currently changing the cluster. It is safe for concurrent use.
type applying struct {
	mu    sync.Mutex
	now   agentapi.Applying
	heard time.Time // the time of its last heartbeat, or of the agent's start
}

// Apply implements agentapi.Applies.
func (a *Agent) Apply(_ context.Context, c agentapi.Apply) (agentapi.Applying, error) {
	if c.ID == "" {
		return agentapi.Applying{}, &problem.Cause{What: "the request is refused", Why: "id is empty", Next: "Specify a string that is unique to this apply.", Field: "id"}
	}
	a.applying.mu.Lock()
	defer a.applying.mu.Unlock()
	now := time.Now()
	next, heard := a.applying.now.Next(now.Sub(a.applying.heard), c)
	switch next.ID {
	case a.applying.now.ID:
	case "":
		if err := os.Remove(applyFile.Path(a.opts.Dir)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return agentapi.Applying{}, err
		}
	default:
		if err := applyFile.Save(a.opts.Dir, applyRecord{Applying: next}); err != nil {
			return agentapi.Applying{}, err
		}
	}
	a.applying.now = next
	if heard {
		a.applying.heard = now
	}
	next.SilentMS = now.Sub(a.applying.heard).Milliseconds()
	return next, nil
}

// loadApply restores the apply that the previous agent recorded, and gives it a full timeout to send its next
// heartbeat.
func (a *Agent) loadApply() error {
	rec, _, err := applyFile.Load(a.opts.Dir)
	a.applying.now, a.applying.heard = rec.Applying, time.Now()
	return err
}
