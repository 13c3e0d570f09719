// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package prepared executes prepared queries: stored, named queries for the instances of a service.
//
// Validation (Check), lookup by name (Find), instance filtering (Choose) and the failover order are pure functions. A
// Runner combines them with its node's catalog, network coordinates and connections to other datacenters.
//
// The package stores nothing. Definitions are objects in package kv.
package prepared

import (
	"cmp"
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/netip"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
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
	// Cache, if not nil, retains decoded instances. Partition is the name of the catalog's partition.
	Cache     *memo.Cache
	Partition string
}

// Request holds the parameters of one execution.
type Request struct {
	Name    string // or ID
	Near    string // overrides the query's Near
	Agent   string // the node that received the request, for _agent
	Address string // the client's address, for _ip
	Limit   int    // 0 for no limit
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
	local, err := r.instances(ctx, c, q.Service.Service)
	if err != nil {
		return nil, err
	}
	found, err := r.choose(cpugate.Begin(ctx), c, q, a, local)
	if err != nil {
		return nil, err
	}
	result := &api.QueryResult{Service: q.Service.Service, Nodes: limited(found, a.Limit), DNS: q.DNS, Datacenter: r.Datacenter}
	if len(found) > 0 || !c.ID.May(aclrules.Service, q.Service.Service, aclrules.Read) { // do not fail over without permission, because another datacenter may have no ACLs
		return result, nil
	}
	f := &q.Service.Failover
	for _, name := range r.Others.unresponsiveLast(failoverOrder(f, r.Others.names(ctx, f.NearestN > 0))) {
		result.Failovers++
		all, err := r.Others.instances(ctx, name, q.Service.Service, a)
		if err != nil {
			continue // try the next datacenter
		}
		if found = Choose(&q.Service, visible(c, all)); len(found) > 0 {
			rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
			result.Nodes, result.Datacenter = limited(found, a.Limit), name
			break
		}
	}
	return result, nil
}

// choose returns the visible instances that a query selects, in their order.
func (r *Runner) choose(work *cpugate.Work, c acl.ReadableCatalog, q *api.PreparedQuery, a *Request, all []api.ServiceEntry) ([]api.ServiceEntry, error) {
	defer work.Done()
	if err := work.Spend(len(all) * chooseCost); err != nil {
		return nil, err
	}
	found := Choose(&q.Service, visible(c, all))
	rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	if from := From(c, cmp.Or(a.Near, q.Service.Near), a.Agent, a.Address); from != "" {
		proximity.Sort(found, from, r.Coordinates(), func(e *api.ServiceEntry) string { return e.Node.Node })
	}
	return found, nil
}

// chooseCost is the effort of checking and copying an instance, in the unit of cpugate.Work.Spend.
const chooseCost = 64

// decoded are the instances of a service, each with the entry that it decodes to.
type decoded struct {
	rows     lists.List[*kv.Instance]
	rowBytes int
	byKey    sorted.Derived[*api.ServiceEntry]
	entries  []api.ServiceEntry
}

// InstanceBytes is the typical size of an instance's JSON.
const InstanceBytes = 1 << 10

// instances returns all instances of a service, which the caller must not modify. It decodes only those that have
// changed since the last call.
func (r *Runner) instances(ctx context.Context, c acl.ReadableCatalog, service string) ([]api.ServiceEntry, error) {
	version := c.All.Index(kv.Query{Kind: kv.QueryService, Key: service})
	all, err := memo.Get(ctx, r.Cache, memo.Key(r.Partition, service), version, func(ctx context.Context, previous decoded) (next decoded, _ int, err error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		next.rows, err = previous.rows.At(c.All, kv.Selection{Kind: kv.QueryService, Service: service}, work.Spend, lists.Rows)
		if err != nil {
			return next, 0, err
		}
		next.rowBytes = previous.rowBytes + sorted.Growth(previous.rows.Map, next.rows.Map, lists.JSONBytes)
		next.byKey, err = sorted.Derive(previous.byKey, next.rows.Map, func(rows *kv.Instance) (*api.ServiceEntry, error) {
			if err := work.Spend(lists.JSONBytes(rows)); err != nil {
				return nil, err
			}
			return new(rows.Entry()), nil
		})
		if err == nil {
			err = work.Spend(next.rows.Len() * lists.RowCost)
		}
		if err != nil {
			return next, 0, err
		}
		next.entries = make([]api.ServiceEntry, 0, next.rows.Len())
		for _, entry := range next.byKey.All() {
			next.entries = append(next.entries, *entry)
		}
		return next, 3*InstanceBytes*next.rows.Len() + next.rowBytes, nil
	})
	return all.entries, err
}

func visible(c acl.ReadableCatalog, all []api.ServiceEntry) []api.ServiceEntry {
	return acl.Visible(all, c.Hidden, func(e *api.ServiceEntry) bool {
		return c.ID.May(aclrules.Node, e.Node.Node, aclrules.Read) && c.ID.May(aclrules.Service, e.Service.Service, aclrules.Read)
	})
}

func limited(all []api.ServiceEntry, limit int) []api.ServiceEntry {
	if limit > 0 && len(all) > limit {
		return all[:limit]
	}
	return all
}

// From resolves near to a node name. near is a node name or ID, _agent, or _ip for the node with the client's address.
// The result is empty if near is empty or no node has that address.
func From(c acl.ReadableCatalog, near, agent, address string) string {
	switch near {
	case "":
		return ""
	case "_agent":
		return agent
	case "_ip":
		return nodeAt(c, address)
	}
	if n, ok := c.Node(near); ok {
		return n.Node
	}
	return near
}

// nodeAt returns the first visible node with an address, or the empty string. Like a list of all nodes, it marks the
// response as filtered if any node is hidden from the caller.
func nodeAt(c acl.ReadableCatalog, address string) string {
	if c.Hidden != nil && !c.ID.MayAll(aclrules.Node, "", aclrules.Read) {
		for node := range c.All.NodeRows() {
			if !c.ID.May(aclrules.Node, node.Name(), aclrules.Read) {
				c.Hidden()
				break
			}
		}
	}
	if address == "" {
		return ""
	}
	candidates := c.All.NodeRows()
	if ip, err := netip.ParseAddr(address); err == nil {
		candidates = c.All.NodesAt(ip)
	}
	for node := range candidates {
		if c.ID.May(aclrules.Node, node.Name(), aclrules.Read) && node.Node().Address == address {
			return node.Name()
		}
	}
	return ""
}
