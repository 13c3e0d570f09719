// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"net/http"
)

// Soak is the body of PUT /v1/soak. A rollout sets Pending before it restarts a server, and clears it once the server has stayed
// healthy for rollout.min_healthy_time. The agent only stores it, so that no later apply can skip that wait.
type Soak struct {
	Pending bool `json:"pending"`
}

// Soaks is a Backend that stores a Soak, and reports it as Status.Soaking.
type Soaks interface {
	// SetSoak returns once a pending soak is durable.
	SetSoak(ctx context.Context, s Soak) (Soak, error)
}

// SetSoak records whether the server has yet to stay healthy after a restart. An agent of 0.6.0 refuses it.
func (c *Client) SetSoak(ctx context.Context, s Soak) error {
	_, err := call[Soak](ctx, c, http.MethodPut, "/v1/soak", s)
	return err
}
