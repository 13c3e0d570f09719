// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// BalancerState is what the health checks of a load balancer see of a node.
type BalancerState string

// The states of a node. Health checks pass only in BalancerReady.
const (
	BalancerReady    BalancerState = "ready"
	BalancerNotReady BalancerState = "not_ready"
	BalancerDraining BalancerState = "draining"
)

// LoadBalancer is the status of a node that has a health port. Durations are measured by the node, so they do not depend
// on the reader's clock.
type LoadBalancer struct {
	// Address is the address of the load balancer, if the node also listens on it.
	Address    string        `json:"address,omitempty"`
	HealthPort int           `json:"health_port"`
	State      BalancerState `json:"state"`
	// StateMS is how long the node has been in State.
	StateMS int64 `json:"state_ms"`
	// PassingMS is the time since the first health check in this state. It is 0 unless one has passed.
	PassingMS int64 `json:"passing_ms"`
	// Checked is true if a health check has arrived in the last five minutes.
	Checked bool `json:"checked"`
}

// MaxDrain is the longest duration of a drain.
const MaxDrain = 24 * time.Hour

// DrainRequest is the body of PUT /v1/agent/drain.
type DrainRequest struct {
	Duration string `json:"duration"`
}

// Drain makes a node fail its readiness checks and close each connection after its next response, for the duration or
// until the engine restarts. The node keeps serving. Create the client with the address of that node only.
func (c *Client) Drain(ctx context.Context, d time.Duration) error {
	body, err := json.Marshal(DrainRequest{Duration: d.String()})
	if err != nil {
		return fmt.Errorf("api: drain: %w", err)
	}
	_, _, _, err = c.call(ctx, request{method: http.MethodPut, path: "/v1/agent/drain", body: body, idempotent: true})
	return err
}

// CancelDrain reverses Drain.
func (c *Client) CancelDrain(ctx context.Context) error {
	_, _, _, err := c.call(ctx, request{method: http.MethodDelete, path: "/v1/agent/drain", idempotent: true})
	return err
}
