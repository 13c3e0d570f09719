// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"cmp"
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Runner executes queries at a node.
type Runner struct {
	Datacenter string
	Others     *Others
	// Where tells where nodes are.
	Where func() proximity.Map
	// Holder is who has the token of a hash. A query that was made with a token has its rights, and others those of who asks.
	Holder func(ctx context.Context, hash string) (*acl.Identity, error)
}

// Ask is one execution.
type Ask struct {
	Name    string // or ID
	Near    string // in place of the query's own
	Agent   string // the node whose client asks: _agent
	Address string // of the client: _ip
	Limit   int    // 0 for none
	// Header and Query go to other datacenters with the question: who asks, and how current the answer has to be.
	Header http.Header
	Query  string
}

// Catalog is where queries are looked for, and nodes: kv.Catalog, or what somebody may see of it.
type Catalog interface {
	Object(of kv.ObjectTable, name string) (kv.Object, bool)
	Aliased(of kv.ObjectTable, alias string) (kv.Object, bool)
	Nodes() []api.Node
	Node(name string) (api.Node, bool)
}

// catalog implements Stored.
type catalog struct{ Catalog }

func (c catalog) ByID(id string) (*api.PreparedQuery, bool) {
	return Definition(c.Object(kv.Queries, id))
}

func (c catalog) ByAlias(alias string) (*api.PreparedQuery, bool) {
	return Definition(c.Aliased(kv.Queries, alias))
}

// Definition is the query that an object is.
func Definition(o kv.Object, ok bool) (*api.PreparedQuery, bool) {
	if !ok {
		return nil, false
	}
	var q api.PreparedQuery
	_ = json.Unmarshal(o.JSON, &q) // what does not fit stays empty, as in a newer version's
	q.ID, q.CreateIndex, q.ModifyIndex = o.Name, o.CreateIndex, o.ModifyIndex
	return &q, true
}

// Explain is the query that answers to a name or ID, with its template filled in.
func Explain(c Catalog, name string) (*api.PreparedQuery, error) { return Find(catalog{c}, name) }

// Run executes a query. The instances are in no order, or the nearest are first where the query or whoever asks says of what.
func (r *Runner) Run(ctx context.Context, c acl.View, a *Ask) (*api.QueryResult, error) {
	q, err := Explain(c.All, a.Name) // whoever may see instances may find them by any query
	if err == nil && q.Token != "" {
		c.ID, err = r.Holder(ctx, q.Token)
	}
	if err != nil {
		return nil, err
	}
	found := Choose(&q.Service, c.Service(q.Service.Service))
	rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	if from := From(c, cmp.Or(a.Near, q.Service.Near), a.Agent, a.Address); from != "" {
		proximity.Sort(found, from, r.Where(), func(e *api.ServiceEntry) string { return e.Node.Node })
	}
	result := &api.QueryResult{Service: q.Service.Service, Nodes: limited(found, a.Limit), DNS: q.DNS, Datacenter: r.Datacenter}
	if len(found) > 0 || !c.ID.May(acl.Service, q.Service.Service, acl.Read) { // another datacenter may have no ACLs
		return result, nil
	}
	f := &q.Service.Failover
	for _, name := range r.Others.lately(elsewhere(f, r.Others.names(ctx, f.NearestN > 0))) {
		result.Failovers++
		all, err := r.Others.instances(ctx, name, q.Service.Service, a)
		if err != nil {
			continue // the next one may answer
		}
		all = acl.Visible(all, c.Hidden, func(e *api.ServiceEntry) bool {
			return c.ID.May(acl.Node, e.Node.Node, acl.Read) && c.ID.May(acl.Service, e.Service.Service, acl.Read)
		})
		if found = Choose(&q.Service, all); len(found) > 0 {
			rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
			result.Nodes, result.Datacenter = limited(found, a.Limit), name
			break
		}
	}
	return result, nil
}

func limited(all []api.ServiceEntry, limit int) []api.ServiceEntry {
	if limit > 0 && len(all) > limit {
		return all[:limit]
	}
	return all
}

// From is the node that near means: a name or ID, _agent, or _ip for the node of an address. It is empty for none.
func From(c Catalog, near, agent, address string) string {
	switch near {
	case "":
		return ""
	case "_agent":
		return agent
	case "_ip":
		for _, n := range c.Nodes() {
			if address != "" && n.Address == address {
				return n.Node
			}
		}
		return ""
	}
	if n, ok := c.Node(near); ok {
		return n.Node
	}
	return near
}
