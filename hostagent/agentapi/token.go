// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"net/http"
)

// EngineTokenFile is the file, next to the engine's configuration, that holds the token of the machine's owner.
const EngineTokenFile = "acl-token"

// EngineToken is a token that grants all permissions, but only on this node's engine.
type EngineToken struct {
	Token string `json:"token"`
}

// Owner is a Backend that provides its engine's EngineToken.
type Owner interface {
	// EngineToken returns the token, creating it if necessary.
	EngineToken(ctx context.Context) (EngineToken, error)
}

// EngineToken returns the token that grants all permissions on the node's engine. It never appears in a status or plan.
func (c *Client) EngineToken(ctx context.Context) (EngineToken, error) {
	return call[EngineToken](ctx, c, http.MethodGet, "/v1/engine/token", nil)
}
