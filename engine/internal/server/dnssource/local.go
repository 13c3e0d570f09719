// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package dnssource supplies a node's DNS server with the catalog: from the replica on a server, and from views on a client
// node. It applies the permissions of the DNS token, and decodes a service once for each change.
package dnssource

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Node describes the node that serves DNS.
type Node struct {
	// Name and Datacenter locate the node for prepared queries.
	Name, Datacenter string
	// ACL holds the DNS token.
	ACL *acl.Config
	// DNS decides whether views are used, and how old they may be.
	DNS *dnsserver.Options
	// Cache holds the decoded services.
	Cache *memo.Cache
	// Coordinates returns the network coordinates that gossip has measured, or nil.
	Coordinates func() proximity.Map
}

// localNames is the dnsserver.Source of a server.
type localNames struct {
	node        Node
	replica     feature.Replica
	closed      func() error
	access      authz.Access
	datacenters request.Datacenters
	others      *prepared.Others
}

// Local returns a source for DNS that reads the replica of the default partition. Queries fail while closed
// returns an error.
func Local(node Node, r feature.Replica, closed func() error, access authz.Access, datacenters request.Datacenters) dnsserver.Source {
	return &localNames{node, r, closed, access, datacenters, prepared.NewOthers(datacenters)}
}

// Catalog implements dnsserver.Source, with the configured DNS token or else the anonymous token.
func (s *localNames) Catalog(ctx context.Context, datacenter string, fresh dnsserver.Freshness) (dnsserver.Catalog, error) {
	if err := s.closed(); err != nil {
		return nil, err
	}
	token := s.node.ACL.Token(acl.TokenDNS)
	if datacenter != "" {
		there, ok := s.datacenters()[datacenter]
		if !ok {
			return nil, dnsserver.ErrNoDatacenter
		}
		return dnsserver.Remote{Transport: there, Token: token}.Catalog(ctx, "", fresh)
	}
	all, err := s.read(ctx, fresh)
	if err == nil { // check again: the read may have revealed that a migration has started
		err = s.closed()
	}
	if err != nil {
		return nil, err
	}
	c := localCatalog{source: s, view: acl.ReadableCatalog{All: all}}
	if on, _ := s.access.On(); on {
		c.view.ID, err = s.access.Who(ctx, token)
	}
	return c, err
}

func (s *localNames) read(ctx context.Context, fresh dnsserver.Freshness) (kv.Catalog, error) {
	if !fresh.Leader {
		all, meta, err := s.replica.Catalog(ctx, contract.Stale)
		if err != nil || !fresh.Exceeded(meta.LastContact) {
			return all, err
		}
	}
	all, _, err := s.replica.Catalog(ctx, contract.Default)
	return all, err
}

// holder resolves the token of a prepared query, which has no effect without ACLs.
func (s *localNames) holder(ctx context.Context, hash string) (*acl.Identity, error) {
	if on, _ := s.access.On(); !on {
		return nil, nil // the identity with every permission
	}
	return s.access.Holder(ctx, hash)
}

// localCatalog implements dnsserver.Catalog for one state of the replica.
type localCatalog struct {
	source *localNames
	view   acl.ReadableCatalog
}

func (c localCatalog) Node(_ context.Context, name string) (api.Node, bool, error) {
	node, ok := c.view.Node(name)
	return node, ok, nil
}

func (c localCatalog) NodesAt(_ context.Context, address netip.Addr) ([]api.Node, error) {
	return c.view.NodesAt(address), nil
}

func (c localCatalog) HasNodeBelow(_ context.Context, domain string) (bool, error) {
	_, ok := c.view.NodeBelow(domain)
	return ok, nil
}

func (c localCatalog) Service(ctx context.Context, name string) (*dnsserver.Service, error) {
	return visibleService(ctx, c.source.node.Cache, c.view, name)
}

func (c localCatalog) ServicesAt(_ context.Context, address netip.Addr) ([]string, error) {
	return c.view.ServicesAt(address), nil
}

func (c localCatalog) Query(ctx context.Context, e dnsserver.Execution) (api.QueryResult, bool, error) {
	s := c.source
	run := prepared.Runner{
		Holder: s.holder, Datacenter: strings.ToLower(s.node.Datacenter), Others: s.others, Cache: s.node.Cache, Partition: "default",
		Coordinates: s.node.Coordinates,
	}
	return queryResult(run.Run(ctx, c.view, &prepared.Request{Name: e.Name, Agent: s.node.Name, Address: e.Client, Need: e.Need, Query: "stale"}))
}

// queryResult converts the outcome of an execution to that of dnsserver.Catalog.Query.
func queryResult(found *api.QueryResult, err error) (api.QueryResult, bool, error) {
	if errors.Is(err, prepared.ErrNotFound) {
		return api.QueryResult{}, false, nil
	}
	if err != nil {
		return api.QueryResult{}, false, err
	}
	return *found, true, nil
}
