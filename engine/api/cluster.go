// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"net/url"
	"strconv"
)

// ClusterStatus returns the JSON document of /_status/cluster: one server's verdict on the cluster, with the current
// reports of all servers. It needs no token and no leader.
func (c *Client) ClusterStatus(ctx context.Context) (json.RawMessage, error) {
	var document json.RawMessage
	err := c.getJSON(ctx, "/_status/cluster", url.Values{"reports": {""}}, &document)
	return document, err
}

// ServersUsage is like Usage, for all servers. A server that does not respond has an Error.
func (c *Client) ServersUsage(ctx context.Context, top int) ([]NodeUsage, error) {
	var all []NodeUsage
	err := c.getJSON(ctx, "/v1/operator/usage/servers", url.Values{"top": {strconv.Itoa(top)}}, &all)
	return all, err
}
