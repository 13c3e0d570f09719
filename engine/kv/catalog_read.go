// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/json"
	"iter"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A Catalog is an immutable version of the nodes, services and checks. It may be retained, and is safe for concurrent use.
type Catalog struct{ v *state }

// Catalog returns the catalog of the newest state.
func (m *StateMachine) Catalog() Catalog { return Catalog{m.state.Load()} }

// Settings returns the cluster settings of the same state.
func (c Catalog) Settings() Settings { return c.v.settings }

// Index returns the X-Consul-Index of a catalog query. It is never 0.
func (c Catalog) Index(q Query) uint64 { return max(c.v.catalogIndex(q), 1) }

func (v *state) catalogIndex(q Query) uint64 {
	index := v.permissions.catalog
	for part := range q.parts {
		index = max(index, v.partIndex(part))
	}
	return index
}

// partIndex returns the index of a catalog query of one kind.
func (v *state) partIndex(q Query) uint64 {
	if t := q.Kind.table(); t != noTable {
		return v.tables[t].changed
	}
	news := v.news()
	r := news.get([]byte(string(q.Kind) + lower(q.Key)))
	if r == nil {
		r = news.get([]byte{byte(q.Kind)})
	}
	if r == nil {
		return 0
	}
	return news.of(r.modify)
}

// decode parses the JSON of a row. Fields added by a newer version are ignored.
func decode[T any](t tableID, r *row) T {
	var v T
	_ = json.Unmarshal(rowOf(t, r).json, &v) // fields that do not parse stay empty
	return v
}

func (c Catalog) node(r *row) api.Node { return c.wrap(tableNodes, r).Node() }

func (c Catalog) service(r *row) api.NodeService { return c.wrap(tableServices, r).Service() }

// Nodes returns all nodes, sorted by name.
func (c Catalog) Nodes() []api.Node {
	var all []api.Node
	c.v.tables[tableNodes].walk(nil, func(_ []byte, r *row) bool {
		all = append(all, c.node(r))
		return false
	})
	return all
}

// Node returns the node with the given name or ID.
func (c Catalog) Node(name string) (api.Node, bool) {
	r := c.NodeRow(name)
	return r.Node(), r.row != nil
}

// NodeWithID returns the node that has an ID.
func (c Catalog) NodeWithID(id string) (api.Node, bool) {
	if name := c.v.nodeOfID([]byte(lower(id))); name != nil {
		return c.Node(string(name))
	}
	return api.Node{}, false
}

// ServiceOf returns one service of a node, by its ID.
func (c Catalog) ServiceOf(node, id string) (api.NodeService, bool) {
	if r := c.v.tables[tableServices].get([]byte(catalogName(node, id))); r != nil {
		return c.service(r), true
	}
	return api.NodeService{}, false
}

// CheckOf returns one check of a node, by its ID.
func (c Catalog) CheckOf(node, id string) (api.HealthCheck, bool) {
	name := []byte(catalogName(node, id))
	if r := c.v.tables[tableChecks].get(name); r != nil {
		return c.checkRow(name, r).HealthCheck(), true
	}
	return api.HealthCheck{}, false
}

// ServicesOf returns the services of a node, sorted by ID.
func (c Catalog) ServicesOf(node string) []api.NodeService {
	var all []api.NodeService
	c.v.tables[tableServices].walk([]byte(lower(node)+"\x00"), func(_ []byte, r *row) bool {
		all = append(all, c.service(r))
		return false
	})
	return all
}

// RowSizes yields the size of each service and each check of a node.
func (c Catalog) RowSizes(node string) iter.Seq[int] {
	return func(yield func(int) bool) {
		stopped := false
		for _, t := range []tableID{tableServices, tableChecks} {
			c.v.tables[t].walk([]byte(lower(node)+"\x00"), func(_ []byte, r *row) bool {
				stopped = stopped || !yield(len(r.value))
				return stopped
			})
		}
	}
}

// Services calls fn with every service, and the name of its node, in order.
func (c Catalog) Services(fn func(node string, s *api.NodeService)) {
	c.v.tables[tableServices].walk(nil, func(key []byte, r *row) bool {
		node, _ := splitName(key)
		s := c.service(r)
		fn(string(node), &s)
		return false
	})
}

// ChecksOf returns the checks of a node and of its services, sorted by ID.
func (c Catalog) ChecksOf(node string) []api.HealthCheck {
	return c.checks([]byte(lower(node) + "\x00"))
}

// Checks returns all checks, sorted by node and ID.
func (c Catalog) Checks() []api.HealthCheck { return c.checks(nil) }

func (c Catalog) checks(prefix []byte) []api.HealthCheck {
	var all []api.HealthCheck
	c.v.tables[tableChecks].walk(prefix, func(name []byte, r *row) bool {
		all = append(all, c.checkRow(name, r).HealthCheck())
		return false
	})
	return all
}

// Service returns the instances of a service, each with its node, the node's checks and then its own checks.
func (c Catalog) Service(name string) []api.ServiceEntry {
	instances := c.Instances(name, nil, nil)
	all := slices.Grow([]api.ServiceEntry(nil), len(instances))
	for i := range instances {
		all = append(all, instances[i].Entry())
	}
	return all
}

// CatalogEntry decodes an entry of a transaction result as an api.Node, api.NodeService or api.HealthCheck. It returns
// nil for a key.
func CatalogEntry(e *Entry) any {
	if e.Key != "" {
		return nil
	}
	r := &row{value: append([]byte{0}, e.Value...), create: e.CreateIndex, modify: e.ModifyIndex}
	c := Catalog{&state{}}
	switch tableID(e.Flags) { // other values match no table
	case tableNodes:
		return c.node(r)
	case tableServices:
		return c.service(r)
	case tableChecks:
		r.value = append([]byte{0, 0}, e.Value...)
		return CheckRow{Check: c.wrap(tableChecks, r)}.HealthCheck()
	}
	return nil
}
