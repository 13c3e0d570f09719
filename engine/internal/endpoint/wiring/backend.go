// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package wiring

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/kvhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

// Server is everything that the handlers call on a server. Each package declares its own part, and receives only that, so
// a handler cannot bypass the Guard.
type Server interface {
	agenthttp.Backend
	authz.Backend
	blocking.Backend
	kvhttp.Backend
	operatorhttp.Backend
	Gossip() *gossip.Pool
}

// Client is everything that the handlers call on a client node. Requests that need more are relayed to a server.
type Client interface {
	agenthttp.Joiner
	agenthttp.Mover
	request.Status
	Gossip() *gossip.Pool
	Host() agenthttp.Host
	Leave(ctx context.Context) error
	Ready() error
}

// A Backend is a node of any kind, as the handlers use it.
type Backend struct {
	methods Server
	joiner  agenthttp.Joiner // nil on a server that has a cluster
	mover   agenthttp.Mover  // nil unless it is a client node
}

// ForServer returns the Backend of a server.
func ForServer(s Server) Backend { return Backend{methods: s} }

// ForPending returns the Backend of a server that has no cluster yet.
func ForPending(s Server, j agenthttp.Joiner) Backend { return Backend{methods: s, joiner: j} }

// ForClient returns the Backend of a client node.
func ForClient(c Client) Backend {
	return Backend{methods: clientMethods{Client: c}, joiner: c, mover: c}
}

type clientMethods struct {
	Client
	Absent
}

// Ready returns nil while the node can serve, and otherwise the reason.
func (b Backend) Ready() error { return b.methods.Ready() }

// Stores returns the node's status.
func (b Backend) Stores() api.NodeStores { return b.methods.Stores() }
