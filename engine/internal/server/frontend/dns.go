// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// localNames is the dnsserver.Source of a server.
type localNames struct {
	f           *Frontend
	replica     feature.Replica
	closed      func() error
	access      authz.Access
	datacenters request.Datacenters
	others      *prepared.Others
}

// LocalNames returns a source for DNS that reads the replica of the default partition. Queries fail while closed
// returns an error.
func (f *Frontend) LocalNames(r feature.Replica, closed func() error, access authz.Access, datacenters request.Datacenters) dnsserver.Source {
	return &localNames{f, r, closed, access, datacenters, prepared.NewOthers(datacenters)}
}

// Catalog implements dnsserver.Source, with the configured DNS token or else the anonymous token.
func (s *localNames) Catalog(ctx context.Context, datacenter string, fresh dnsserver.Freshness) (dnsserver.Catalog, error) {
	if err := s.closed(); err != nil {
		return nil, err
	}
	token := s.f.opts.Restrictions.ACL.Token(acl.TokenDNS)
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
	return visibleService(ctx, c.source.f.cache, c.view, name)
}

func (c localCatalog) ServicesAt(_ context.Context, address netip.Addr) ([]string, error) {
	return c.view.ServicesAt(address), nil
}

func (c localCatalog) Query(ctx context.Context, name string) (api.QueryResult, bool, error) {
	s := c.source
	run := prepared.Runner{
		Holder: s.access.Holder, Datacenter: strings.ToLower(s.f.opts.Datacenter), Others: s.others, Cache: s.f.cache, Partition: "default",
		Coordinates: func() proximity.Map {
			if pool := s.f.Gossip(); pool != nil {
				return pool.Coordinates()
			}
			return nil
		},
	}
	host, _, _ := net.SplitHostPort(s.f.opts.AdvertiseAddress) // validated; the querier is on this machine
	found, err := run.Run(ctx, c.view, &prepared.Request{Name: name, Agent: s.f.opts.Node, Address: host, Query: "stale"})
	if errors.Is(err, prepared.ErrNotFound) {
		return api.QueryResult{}, false, nil
	}
	if err != nil {
		return api.QueryResult{}, false, err
	}
	return *found, true, nil
}
