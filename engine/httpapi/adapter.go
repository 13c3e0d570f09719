// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// adapt converts the released Config, whose Backend and Access have optional interfaces, to the one that the handlers use.
// Holdfast's own nodes do not pass through it.
func adapt(cfg Config) wiring.Config {
	return wiring.Config{
		Backend:         adaptBackend(cfg.Backend),
		Access:          adaptAccess(cfg.Access),
		Logger:          cfg.Logger,
		Metrics:         cfg.Metrics,
		Prometheus:      cfg.Prometheus,
		Console:         cfg.Console,
		Surveyor:        cfg.Surveyor,
		Hosts:           cfg.Hosts,
		Datacenter:      cfg.Datacenter,
		Services:        cfg.Services,
		Autopilot:       cfg.Autopilot,
		ServersByNodeID: cfg.ServersByNodeID,
		Addresses:       cfg.Addresses,
		Reload:          cfg.Reload,
		Stop:            cfg.Stop,
		Datacenters:     func() map[string]Elsewhere { return cfg.Datacenters },
		Relay:           cfg.Relay,
		Local:           cfg.Local,
		ClientNode:      cfg.ClientNode,
		Views:           cfg.Views,
		Drainer:         cfg.Drainer,
		Stopping:        cfg.Stopping,
		Restrictions:    cfg.Restrictions,
		Times:           cfg.Times,
		Admission:       cfg.Admission,
		Cache:           cfg.Cache,
		Usage:           cfg.Usage,
	}
}

// optional returns v if it implements the interface T, and otherwise fallback.
func optional[T any](v any, fallback T) T {
	if implemented, ok := v.(T); ok {
		return implemented
	}
	return fallback
}

// capability is like optional, for an interface whose absence the handlers must know of. It records the absence as c.
func capability[T any](a *backendAdapter, c request.Capability, fallback T) T {
	if implemented, ok := a.Backend.(T); ok {
		return implemented
	}
	a.lacks |= c
	return fallback
}

// backendAdapter implements wiring.Server. Each optional interface holds either the Backend or backendDefaults.
type backendAdapter struct {
	Backend
	Archiver
	Cataloger
	Gossiper
	Hoster
	KeyReader
	Leaver
	Leveler
	Lister
	MemberLister
	ReadinessReporter
	Remover
	Replica
	RestoreChecker
	Restorer
	Sessioner
	SetupGate
	Transferrer
	Waiter
	authz.Chronicler
	authz.Migrator
	operatorhttp.PrefixSizer

	lacks request.Capability
}

func adaptBackend(b Backend) wiring.Backend {
	defaults := backendDefaults{backend: b}
	a := &backendAdapter{Backend: b}
	a.Archiver = capability[Archiver](a, request.Snapshots, defaults)
	a.Cataloger = capability[Cataloger](a, request.Catalog, defaults)
	a.Hoster = capability[Hoster](a, request.HostInfo, defaults)
	a.KeyReader = capability[KeyReader](a, request.Keyspace, defaults)
	a.Leaver = capability[Leaver](a, request.Leave, defaults)
	a.Leveler = capability[Leveler](a, request.Levels, defaults)
	a.MemberLister = capability[MemberLister](a, request.Members, defaults)
	a.Remover = capability[Remover](a, request.ServerRemoval, defaults)
	a.Replica = capability[Replica](a, request.Replication, defaults)
	a.RestoreChecker = capability[RestoreChecker](a, request.RestoreChecks, defaults)
	a.Restorer = capability[Restorer](a, request.Restores, defaults)
	a.Sessioner = capability[Sessioner](a, request.Sessions, defaults)
	a.SetupGate = capability[SetupGate](a, request.Setup, defaults)
	a.Transferrer = capability[Transferrer](a, request.LeaderTransfers, defaults)
	a.Waiter = capability[Waiter](a, request.BlockingQueries, defaults)
	a.Chronicler = capability[authz.Chronicler](a, request.Timeline, defaults)
	a.Migrator = capability[authz.Migrator](a, request.Migrations, defaults)

	a.Gossiper = optional[Gossiper](b, defaults)
	a.Lister = optional[Lister](b, defaults)
	a.ReadinessReporter = optional[ReadinessReporter](b, defaults)
	a.PrefixSizer = optional[operatorhttp.PrefixSizer](b, defaults)

	var joiner Joiner
	if _, gossips := b.(Gossiper); gossips {
		joiner = optional[Joiner](b, nil)
	}
	return wiring.Partial(a, joiner, a.lacks)
}

// backendDefaults is the behaviour of a Backend without optional interfaces.
type backendDefaults struct {
	wiring.Absent
	backend Backend
}

func (backendDefaults) Gossip() *gossip.Pool        { return nil }
func (backendDefaults) Host() Host                  { return Host{} }
func (backendDefaults) Leave(context.Context) error { return request.Leave.Err() }
func (backendDefaults) Ready() error                { return nil }

// List returns the whole list as a single piece.
func (d backendDefaults) List(ctx context.Context, partition string, q kv.Query, c Consistency, piece func(kv.Answer, Meta) error) error {
	a, m, err := d.backend.Read(ctx, partition, q, c)
	if err != nil {
		return err
	}
	return piece(a, m)
}

// accessAdapter implements authz.NodeAccess. Each optional interface holds either the Access or accessDefaults.
type accessAdapter struct {
	Access
	authz.CachingAccess
	authz.NodeAuthorizer
	authz.StartingAccess
	authz.TokenVerifier
}

func adaptAccess(access Access) *accessAdapter {
	if access == nil {
		access = allowAll{}
	}
	return &accessAdapter{
		Access:         access,
		CachingAccess:  optional[authz.CachingAccess](access, accessDefaults{}),
		NodeAuthorizer: optional[authz.NodeAuthorizer](access, accessDefaults{}),
		StartingAccess: optional[authz.StartingAccess](access, accessDefaults{}),
		TokenVerifier:  optional[authz.TokenVerifier](access, accessDefaults{}),
	}
}

// accessDefaults is the behaviour of an Access without optional interfaces.
type accessDefaults struct{}

func (accessDefaults) Accessor(string) string              { return "" }
func (accessDefaults) Exists(context.Context, string) bool { return false }
func (accessDefaults) Expire(string)                       {}
func (accessDefaults) Provisional() bool                   { return false }
func (accessDefaults) Uninformed() bool                    { return false }

func (accessDefaults) AuthorizeNode(context.Context, string, string, kv.Catalog, []kv.TxnOp) error {
	return acl.ErrDenied
}

// allowAll is the Access of a node without ACL support. It allows everything.
type allowAll struct{}

func (allowAll) Again() (uint64, func())                               { return 0, func() {} }
func (allowAll) Settled(context.Context) error                         { return nil }
func (allowAll) Holder(context.Context, string) (*acl.Identity, error) { return nil, nil } // a nil identity has all permissions
func (allowAll) On() (on, allows bool)                                 { return false, true }
func (allowAll) Who(context.Context, string) (*acl.Identity, error)    { return nil, nil } // a nil identity has all permissions
