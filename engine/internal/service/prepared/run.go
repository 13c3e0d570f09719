// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package prepared executes prepared queries: stored, named queries for the instances of a service.
//
// Validation (Check), lookup by name (Find), instance filtering (Matches) and the failover order are pure functions. A
// Runner combines them with a server's catalog, network coordinates and connections to other datacenters, and a ViewRunner with
// the views of a client node. Both filter once per change of a service, and then take only what a request needs (selection.go).
//
// The package stores nothing. Definitions are objects in package kv.
package prepared

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/netip"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Runner executes queries at a node.
type Runner struct {
	Datacenter string
	Others     *Others
	// Coordinates returns the network coordinates of the nodes.
	Coordinates func() proximity.Map
	// Holder resolves the hash of a token's secret. A query that was created with a token runs with that token's
	// permissions, and any other query with the caller's.
	Holder func(ctx context.Context, hash string) (*acl.Identity, error)
	// Cache, if not nil, retains decoded and selected instances. Partition is the name of the catalog's partition.
	Cache     *memo.Cache
	Partition string
}

// Request holds the parameters of one execution.
type Request struct {
	Name    string       // or ID
	Near    string       // overrides the query's Near
	Agent   string       // the node that received the request, for _agent
	Address netip.Addr   // the client's, for _ip
	Limit   int          // 0 for no limit
	Need    dnshost.Need // of a DNS response; it replaces Limit
	// Header and Query are forwarded to other datacenters. They carry the caller's token and the consistency mode.
	Header http.Header
	Query  string
}

// Catalog looks up queries. It is a kv.Catalog, or a view of one that is filtered by ACLs.
type Catalog interface {
	Object(of kv.ObjectTable, name string) (kv.Object, bool)
	Aliased(of kv.ObjectTable, alias string) (kv.Object, bool)
}

// catalog implements Stored.
type catalog struct{ Catalog }

func (c catalog) ByID(id string) (*api.PreparedQuery, bool) {
	return Definition(c.Object(kv.Queries, id))
}

func (c catalog) ByAlias(alias string) (*api.PreparedQuery, bool) {
	return Definition(c.Aliased(kv.Queries, alias))
}

// Definition decodes a query from its object. It returns false if ok is false.
func Definition(o kv.Object, ok bool) (*api.PreparedQuery, bool) {
	if !ok {
		return nil, false
	}
	var q api.PreparedQuery
	_ = json.Unmarshal(o.JSON, &q) // fields that fail to decode, as from a newer version, stay zero
	q.ID, q.CreateIndex, q.ModifyIndex = o.Name, o.CreateIndex, o.ModifyIndex
	return &q, true
}

// Explain resolves a name or ID to a query, and renders it if it is a template.
func Explain(c Catalog, name string) (*api.PreparedQuery, error) { return Find(catalog{c}, name) }

// Run executes a query. The instances are shuffled, and then sorted by distance if the query or the request sets Near.
func (r *Runner) Run(ctx context.Context, c acl.ReadableCatalog, a *Request) (*api.QueryResult, error) {
	q, err := Explain(c.All, a.Name) // executing a query requires no query permission, only access to the instances
	if err == nil && q.Token != "" {
		c.ID, err = r.Holder(ctx, q.Token)
	}
	if err != nil {
		return nil, err
	}
	local, err := r.service(ctx, c.All, q.Service.Service)
	if err != nil {
		return nil, err
	}
	found, err := local.selection(ctx, r.Cache, &q.Service, c.ID)
	if err != nil {
		return nil, err
	}
	reportHidden(c, found)
	order, err := found.nearest(ctx, From(c, cmp.Or(a.Near, q.Service.Near), a.Agent, a.Address), r.Coordinates)
	if err != nil {
		return nil, err
	}
	result := &api.QueryResult{Service: q.Service.Service, Nodes: found.take(order, a), DNS: q.DNS, Datacenter: r.Datacenter}
	if len(found.entries) > 0 || !c.ID.May(aclrules.Service, q.Service.Service, aclrules.Read) { // do not fail over without permission, because another datacenter may have no ACLs
		return result, nil
	}
	f := &q.Service.Failover
	for _, name := range r.Others.unresponsiveLast(failoverOrder(f, r.Others.names(ctx, f.NearestN > 0))) {
		result.Failovers++
		all, err := r.Others.instances(ctx, name, q.Service.Service, a)
		if err != nil {
			continue // try the next datacenter
		}
		found = newSelection(&q.Service, lists.SightOf(c.ID), all)
		reportHidden(c, found)
		if len(found.entries) > 0 {
			result.Nodes, result.Datacenter = found.take(found.shuffled(), a), name
			break
		}
	}
	return result, nil
}

func reportHidden(c acl.ReadableCatalog, s *selection) {
	if s.hidden && c.Hidden != nil {
		c.Hidden()
	}
}

// storedService is a service with the rows of the catalog that it was decoded from.
type storedService struct {
	service

	rows     lists.List[*kv.Instance]
	rowBytes int
}

// service returns all instances of a service. It decodes only those that have changed since the last call.
func (r *Runner) service(ctx context.Context, c kv.Catalog, name string) (service, error) {
	key, version := memo.Key(r.Partition, name), c.Index(kv.Query{Kind: kv.QueryService, Key: name})
	stored, err := memo.Get(ctx, r.Cache, key, version, func(ctx context.Context, previous storedService) (next storedService, _ int, err error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		next.key, next.version = key, version
		next.rows, err = previous.rows.At(c, kv.Selection{Kind: kv.QueryService, Service: name}, work.Spend, lists.Rows)
		if err != nil {
			return next, 0, err
		}
		next.rowBytes = previous.rowBytes + sorted.Growth(previous.rows.Map, next.rows.Map, lists.JSONBytes)
		next.entries, err = sorted.Derive(previous.entries, next.rows.Map, func(rows *kv.Instance) (*api.ServiceEntry, error) {
			return decode(work, rows)
		})
		return next, entryBytes*next.rows.Len() + next.rowBytes, err
	})
	return stored.service, err
}

// From resolves near to a node name. near is a node name or ID, _agent, or _ip for the node with the client's address.
// A client without an address, or with a loopback address that no node has, is on the agent's machine. The result is empty if
// near is empty or no node has the address.
func From(c acl.ReadableCatalog, near, agent string, address netip.Addr) string {
	switch near {
	case "":
		return ""
	case "_agent":
		return agent
	case "_ip":
		node := nodeAt(c, address)
		if node == "" && (!address.IsValid() || address.IsLoopback()) {
			return agent
		}
		return node
	}
	if n, ok := c.Node(near); ok {
		return n.Node
	}
	return near
}

// nodeAt returns the first visible node with an address, or the empty string. Like a list of all nodes, it marks the
// response as filtered if any node is hidden from the caller.
func nodeAt(c acl.ReadableCatalog, address netip.Addr) string {
	if c.Hidden != nil && !c.ID.MayAll(aclrules.Node, "", aclrules.Read) {
		for node := range c.All.NodeRows() {
			if !c.ID.May(aclrules.Node, node.Name(), aclrules.Read) {
				c.Hidden()
				break
			}
		}
	}
	if !address.IsValid() {
		return ""
	}
	for node := range c.All.NodesAt(address) { // it also yields nodes that have it as a tagged address
		own, _ := netip.ParseAddr(node.Node().Address) // the zero Addr for a host name
		if own.Unmap() == address && c.ID.May(aclrules.Node, node.Name(), aclrules.Read) {
			return node.Name()
		}
	}
	return ""
}
