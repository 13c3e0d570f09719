// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"net/http"
	"time"
)

// ApplySilence is how long an apply may go without a heartbeat before another apply can take its place.
const ApplySilence = time.Minute

// Apply is the heartbeat that an apply sends to the agents while it changes a cluster. It excludes concurrent applies,
// which could stop two servers at the same time.
type Apply struct {
	ID string `json:"id"` // an arbitrary string that is unique to the apply
	By string `json:"by"` // who runs the apply, for display
	// Host identifies the namespace of PID. If it is empty, other applies cannot check whether the process is alive.
	Host string `json:"host"`
	PID  int    `json:"pid"`
	// Over indicates that the apply has finished.
	Over bool `json:"over,omitempty"`
	// Instead is the ID of an apply that is known to have died without reporting it.
	Instead string `json:"instead,omitempty"`
}

// Applying is the current apply, as recorded by an agent.
type Applying struct {
	ID       string `json:"id"` // empty if no apply is in progress
	By       string `json:"by"`
	Host     string `json:"host"`
	PID      int    `json:"pid"`
	SilentMS int64  `json:"silent_ms"` // milliseconds since its last heartbeat
}

// Next returns the current apply after heartbeat c. silent is the time since the last heartbeat of the receiver, now.
// heard reports whether c was accepted as the current apply.
func (now Applying) Next(silent time.Duration, c Apply) (next Applying, heard bool) {
	free := now.ID == "" || now.ID == c.ID || now.ID == c.Instead || silent > ApplySilence
	switch {
	case c.Over && now.ID == c.ID:
		return Applying{}, false
	case c.Over || !free:
		return now, false
	}
	return Applying{ID: c.ID, By: c.By, Host: c.Host, PID: c.PID}, true
}

// Applies is a Backend that prevents concurrent applies.
type Applies interface {
	// Apply records c as the current apply unless another is in progress, and returns the current apply.
	Apply(ctx context.Context, c Apply) (Applying, error)
}

// Apply sends an apply's heartbeat. The apply may proceed if the response has its ID.
func (c *Client) Apply(ctx context.Context, a Apply) (Applying, error) {
	return call[Applying](ctx, c, http.MethodPost, "/v1/apply", a)
}
