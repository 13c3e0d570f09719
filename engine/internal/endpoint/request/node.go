// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package request reads the HTTP API's requests and writes its responses in Consul's formats: query parameters, JSON bodies,
// filters, headers and errors. It authorizes nothing and has no access to data.
package request

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/usage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
)

// A Node describes the node that serves the API. It is shared by all endpoints, and its exported fields are constant.
type Node struct {
	Status Status
	Log    hclog.Logger
	// Datacenter is the name of the local datacenter, in lower case. Datacenters are the others that ?dc may select.
	Datacenter  string
	Datacenters Datacenters
	// WAN means that the callers are servers of other datacenters.
	WAN bool
	// Relays is true on a client node, which has no data and relays most requests to the servers.
	Relays bool
	Times  Times
	// Stopping is closed to end streaming responses.
	Stopping <-chan struct{}
	// Budget is the node's ledger. It may be nil.
	Budget *budget.Ledger
	// Usage counts requests by key prefix, and reports who uses the node.
	Usage *usage.Meter
	// Pool returns the gossip pool, or nil while the node does not gossip.
	Pool func() *gossip.Pool
	// ClockProblem reports a clock that differs from those of the other servers. It may be nil.
	ClockProblem func() *api.Problem
	// Joins is true on a node that starts to gossip once it has joined a cluster.
	Joins bool

	warnings warningLog
	naming   sync.Once
	name     string
}

// Status is the part of a backend that describes its node. Its methods never block.
type Status interface {
	Settings() api.Settings
	Stores() api.NodeStores
}

// Name returns the name of the node, which is constant.
func (n *Node) Name() string {
	n.naming.Do(func() { n.name = n.Status.Stores().Node })
	return n.name
}

// Coordinates returns the network coordinates that the node knows.
func (n *Node) Coordinates() proximity.Map {
	if pool := n.Pool(); pool != nil {
		return pool.Coordinates()
	}
	return nil
}

// Times limits the durations that clients may request. A zero field selects Consul's default.
type Times struct {
	SessionTTLMin time.Duration // minimum session TTL; 10 s by default
	Wait, MaxWait time.Duration // default and maximum wait of a blocking query; 5 and 10 min by default
}

// WithDefaults returns t with its zero fields set to their defaults.
func (t Times) WithDefaults() Times {
	return Times{cmp.Or(t.SessionTTLMin, 10*time.Second), cmp.Or(t.Wait, 5*time.Minute), cmp.Or(t.MaxWait, 10*time.Minute)}
}

// WriteTimeout covers a whole response, which bounds a slow reader of a large list. A blocking query adds its wait time.
const WriteTimeout = 5 * time.Minute

// A RemoteDatacenter forwards requests to the HTTP API of a cluster in another datacenter.
type RemoteDatacenter interface {
	http.Handler
	http.RoundTripper
}

// Datacenters returns the other datacenters that are currently known, by lowercase name. The map never changes.
type Datacenters = func() map[string]RemoteDatacenter

// Params parses the query of a request that this datacenter serves. A ?dc that names another datacenter is an error.
func (n *Node) Params(query string) (Params, error) {
	p, err := ParseParams(query)
	if err == nil && p.Datacenter != "" && !strings.EqualFold(p.Datacenter, n.Datacenter) {
		err = ErrNoDatacenter
	}
	return p, err
}

// Responses to requests that this node cannot serve.
var (
	ErrNoDatacenter = Error(http.StatusInternalServerError, "No path to datacenter")
	errNoGossip     = Error(http.StatusNotImplemented, "gossip is not enabled on this node")
	errNotJoined    = fmt.Errorf("%w: it has not joined a cluster yet", contract.ErrNotReady)
)

// NoPool returns the response to a request that needs gossip while Pool returns nil.
func (n *Node) NoPool() error {
	if n.Joins {
		return errNotJoined
	}
	return errNoGossip
}

// IsHere reports whether the datacenter in a request body is the local one.
func (n *Node) IsHere(datacenter string) bool {
	return datacenter == "" || strings.EqualFold(datacenter, n.Datacenter)
}

// OriginNode returns the name of the node that received the request from its client: this node or the forwarding one.
func (n *Node) OriginNode(r *http.Request) string {
	if o := OriginOf(r.Context()); o != nil {
		return o.Node
	}
	return n.Name()
}
