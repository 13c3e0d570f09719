// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"
)

// Autopilot configures the automatic management of a cluster's servers. The field names are Consul's.
type Autopilot struct {
	CleanupDeadServers      bool // demote servers that stay unresponsive for a long time; with discovery, also remove replaced ones
	LastContactThreshold    string
	MaxTrailingLogs         uint64
	MinQuorum               uint
	ServerStabilizationTime string
}

// Autopilot returns the current autopilot configuration.
func (c *Client) Autopilot(ctx context.Context) (Autopilot, error) {
	var a Autopilot
	err := c.getJSON(ctx, "/v1/operator/autopilot/configuration", nil, &a)
	return a, err
}

// AutopilotState is the leader's view of the servers of a partition.
type AutopilotState struct {
	Healthy          bool
	FailureTolerance int // number of healthy voters that can fail without losing quorum
	Leader           string
	Voters           []string
	Servers          map[string]AutopilotServer // by server ID
}

// AutopilotServer is the state of one server in an AutopilotState.
type AutopilotServer struct {
	ID, Name, Address, Version string
	NodeStatus                 string // alive | failed
	Status                     string // leader | voter | non-voter
	LastContact                string
	LastTerm, LastIndex        uint64
	Healthy                    bool
	StableSince                time.Time
}

// AutopilotState returns the autopilot state from the leader of a partition.
func (c *Client) AutopilotState(ctx context.Context, partition string) (AutopilotState, error) {
	var s AutopilotState
	q := partitionQuery(partition)
	q.Set("server-ids", "")
	err := c.getJSON(ctx, "/v1/operator/autopilot/state", q, &s)
	return s, err
}

// Monitor streams the log of the responding node at or above a level: trace, debug, info, warn or error. The caller
// must close the stream. If the caller reads too slowly, the stream contains a line with the number of dropped lines.
func (c *Client) Monitor(ctx context.Context, level string, json bool) (io.ReadCloser, error) {
	q := url.Values{"loglevel": {level}}
	if json {
		q.Set("logjson", "")
	}
	resp, err := c.do(ctx, request{method: http.MethodGet, path: "/v1/agent/monitor", query: q})
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer func() { _ = resp.Body.Close() }() // read-only
		return nil, newError(resp.Request, resp)
	}
	return resp.Body, nil
}
