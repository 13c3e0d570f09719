// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Backend is the handlers' interface to a node. It must be safe for concurrent use. Every method except Apply and Read
// returns from memory and never blocks on a disk.
type Backend interface {
	// Apply replicates one command and returns once the command is durable on a quorum and applied on the leader. The
	// backend assigns the command's ID and retries it across elections within its retry window.
	Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error)
	// Read executes a query with the given consistency mode.
	Read(ctx context.Context, partition string, q kv.Query, c Consistency) (kv.Answer, Meta, error)
	// LeaderAddress returns the leader's server RPC address as host:port, or "" if no leader is known.
	LeaderAddress(partition string) (string, error)
	// RaftConfiguration returns the committed configuration that this node knows.
	RaftConfiguration(partition string) (api.RaftConfiguration, error)
	// Settings returns the cluster settings that this node has applied.
	Settings() api.Settings
	// Stores returns the response of /_status/stores.
	Stores() api.NodeStores
}

// Gossiper is a Backend that gossips. The pool's type is internal, so implementations in other modules are not supported.
type Gossiper interface {
	// Gossip returns the gossip pool of the node's datacenter, or nil if gossip is disabled.
	Gossip() *gossip.Pool
}

// The other interfaces that a Backend may implement. Each is documented in the package that calls it. Without one, its
// routes respond with 501, except that lists are then read whole and unshared, queries do not block, and the node is always ready.
type (
	Archiver          = operatorhttp.Archiver          // saves snapshots
	Cataloger         = authz.Cataloger                // has a catalog of nodes, services and checks
	Hoster            = agenthttp.Hoster               // describes its machine
	Joiner            = agenthttp.Joiner               // does not gossip until it has reached a server
	KeyReader         = authz.KeyReader                // serves shared lists, pages and changes from its own keys
	Leaver            = agenthttp.Leaver               // leaves its cluster
	Leveler           = operatorhttp.Leveler           // has format levels
	Lister            = authz.Lister                   // returns lists in pieces
	MemberLister      = blocking.MemberLister          // knows the servers of the cluster
	ReadinessReporter = operatorhttp.ReadinessReporter // reports whether it can serve
	Remover           = operatorhttp.Remover           // removes servers
	Replica           = authz.Replica                  // has a state that can be outdated
	RestoreChecker    = operatorhttp.RestoreChecker    // supports dry runs of a restore
	Restorer          = operatorhttp.Restorer          // restores snapshots
	Sessioner         = authz.Sessioner                // renews sessions
	SetupGate         = authz.SetupGate                // is closed to clients until its setup is complete
	Transferrer       = operatorhttp.Transferrer       // transfers leadership
	Waiter            = blocking.Waiter                // supports blocking queries
)

// The types that Config, Backend and the functions of this package use.
type (
	ACLConfig    = acl.Config               // the acl block of a node's configuration
	Access       = authz.Access             // resolves tokens to identities
	Addresses    = agenthttp.Addresses      // where a node is reached
	Archive      = operatorhttp.Archive     // a snapshot that can be written once
	Autopilot    = operatorhttp.Autopilot   // how the cluster manages its servers
	CPU          = agenthttp.CPU            // one CPU of a Host
	Drainer      = agenthttp.Drainer        // takes a node out of a load balancer
	Elsewhere    = request.RemoteDatacenter // forwards requests to another datacenter
	Host         = agenthttp.Host           // describes a machine
	Origin       = request.Origin           // identifies the node that forwarded a request
	Restrictions = authz.Restrictions       // the security settings of a node
	Route        = routes.Route             // a path that is served, with its methods
	Times        = request.Times            // limits the durations that clients may request
)

const (
	// NotReadyHeader is "true" in the response for ErrNotReady. Other responses with status 503 do not have it.
	NotReadyHeader = api.NotReadyHeader
	// RefuseLinkLocalHeader reports the setting checks.refuse_link_local in a ready server's response to /_status/ready.
	RefuseLinkLocalHeader = operatorhttp.RefuseLinkLocalHeader
)

// Errors that a Backend returns, wrapped, and the status code of each.
var (
	// ErrNoLeader: no leader was found within the retry window. 500, with Consul's text "No cluster leader".
	ErrNoLeader = contract.ErrNoLeader
	// ErrNoPartition: the cluster has no such partition. 404.
	ErrNoPartition = contract.ErrNoPartition
	// ErrOutcomeUnknown: a leader received the write and did not respond in time; it may or may not be applied. 500.
	ErrOutcomeUnknown = contract.ErrOutcomeUnknown
	// ErrStopping: the node shut down during the request; a write may or may not be applied. 503.
	ErrStopping = contract.ErrStopping
	// ErrNotReady: the node is starting, catching up or out of service; the request had no effect. 503, with NotReadyHeader.
	ErrNotReady = contract.ErrNotReady
	// ErrRefused: the cluster's current state does not allow the request. 409.
	ErrRefused = contract.ErrRefused
	// ErrBadArchive: the snapshot is corrupt or has an unsupported version. 400.
	ErrBadArchive = contract.ErrBadArchive
	// ErrCutOff: the rest of a list is unavailable. The list is restarted if the client has received nothing;
	// otherwise the connection is closed.
	ErrCutOff = contract.ErrCutOff
	// ErrNoSession: the session does not exist or has been invalidated.
	ErrNoSession = contract.ErrNoSession
)

type (
	// Consistency is the consistency mode of a read.
	Consistency = contract.Consistency
	// Meta holds the values of the X-Consul headers of a read.
	Meta = contract.Meta
	// Members are the servers of a partition, as its leader sees them.
	Members = contract.Members
	// Member is one server of Members.
	Member = contract.Member
	// RestoreOptions select what to restore.
	RestoreOptions = contract.RestoreOptions
)

const (
	// Default reads are served by the leader under its lease.
	Default = contract.Default
	// Consistent reads are served by the leader after a majority has confirmed it.
	Consistent = contract.Consistent
	// Stale reads are served from the local state of any server.
	Stale = contract.Stale
)

const (
	// SerfHealth is the ID of the health check that reports whether a node is alive.
	SerfHealth = contract.SerfHealth
	// ServersName is the name and the ID of the service that the cluster's servers provide.
	ServersName = contract.ServersName
)

// SettingsOf converts the state machine's settings to their API form.
func SettingsOf(s kv.Settings, defaults map[string]string) api.Settings {
	return api.Settings{
		Settings: s.Effective(defaults),
		Set:      append([]string{}, slices.Sorted(maps.Keys(s.Set))...),
		Index:    s.Index,
	}
}

// ClientRegistration returns the catalog entry of a client node.
//
// Deprecated: its parameter has an internal type, so other modules cannot use it.
func ClientRegistration(m *gossip.Member, datacenter string) api.CatalogRegistration {
	return catalog.ClientRegistration(m, datacenter)
}
