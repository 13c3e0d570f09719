// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// ReadableCatalog is a kv.Catalog that is filtered by an identity's read permissions.
type ReadableCatalog struct {
	All kv.Catalog
	ID  *Identity
	// Hidden, if not nil, is called when a result is filtered out.
	Hidden func()
}

// Visible returns the elements of all that may accepts, without modifying all. It calls hidden, if not nil, when it
// omits an element.
func Visible[T any](all []T, hidden func(), may func(*T) bool) []T {
	if !slices.ContainsFunc(all, func(one T) bool { return !may(&one) }) {
		return all
	}
	if hidden != nil {
		hidden()
	}
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !may(&one) })
}

func (v ReadableCatalog) hide() {
	if v.Hidden != nil {
		v.Hidden()
	}
}

// Index implements kv.Catalog.
func (v ReadableCatalog) Index(q kv.Query) uint64 { return v.All.Index(q) }

func (v ReadableCatalog) seesNode(name string) bool {
	return v.ID.May(aclrules.Node, name, aclrules.Read)
}
func (v ReadableCatalog) seesService(name string) bool {
	return v.ID.May(aclrules.Service, name, aclrules.Read)
}

func (v ReadableCatalog) seesCheck(c *api.HealthCheck) bool {
	return v.seesNode(c.Node) && (c.ServiceID == "" || v.seesService(c.ServiceName))
}

// Nodes returns the visible nodes.
func (v ReadableCatalog) Nodes() []api.Node {
	return Visible(v.All.Nodes(), v.Hidden, func(n *api.Node) bool { return v.seesNode(n.Node) })
}

// Node looks up a visible node by name or ID.
func (v ReadableCatalog) Node(name string) (api.Node, bool) {
	n, ok := v.All.Node(name)
	if ok && !v.seesNode(n.Node) {
		v.hide()
		return api.Node{}, false
	}
	return n, ok
}

// NodesAt returns the visible nodes that have an address. Like NodeBelow and ServicesAt, it does not call Hidden, which would
// reveal what a hidden entry contains.
func (v ReadableCatalog) NodesAt(address netip.Addr) (found []api.Node) {
	for node := range v.All.NodesAt(address) {
		if v.seesNode(node.Name()) {
			found = append(found, node.Node())
		}
	}
	return found
}

// NodeBelow returns a visible node whose name ends in a dot and domain.
func (v ReadableCatalog) NodeBelow(domain string) (api.Node, bool) {
	for node := range v.All.NodesBelow(domain) {
		if v.seesNode(node.Name()) {
			return node.Node(), true
		}
	}
	return api.Node{}, false
}

// ServicesAt returns the service's name for each instance with an address of its own. It hides the same ones as Services.
func (v ReadableCatalog) ServicesAt(address netip.Addr) (found []string) {
	for node, service := range v.All.ServicesAt(address) {
		if v.seesService(service.Name()) && v.seesNode(node.Name()) {
			found = append(found, service.Name())
		}
	}
	return found
}

// NodeName returns the spelling under which a node is registered, which is the one that rules must match. It returns name
// if there is no such node.
func NodeName(c kv.Catalog, name string) string {
	if n, ok := c.Node(name); ok && strings.EqualFold(n.Node, name) { // it also finds a node by its ID
		return n.Node
	}
	return name
}

// seesRegistered is seesNode for a name in any spelling.
func (v ReadableCatalog) seesRegistered(node string) bool {
	if !v.ID.MayAll(aclrules.Node, "", aclrules.Read) {
		node = NodeName(v.All, node)
	}
	return v.seesNode(node)
}

// ServicesOf returns the visible services of a node.
func (v ReadableCatalog) ServicesOf(node string) []api.NodeService {
	seen := v.seesRegistered(node)
	return Visible(v.All.ServicesOf(node), v.Hidden, func(s *api.NodeService) bool { return seen && v.seesService(s.Service) })
}

// Services calls fn for every visible service of a visible node.
func (v ReadableCatalog) Services(fn func(node string, s *api.NodeService)) {
	byNode := !v.ID.MayAll(aclrules.Node, "", aclrules.Read)
	last, seen := "", !byNode
	v.All.Services(func(node string, s *api.NodeService) {
		if byNode && node != last {
			last, seen = node, v.seesNode(NodeName(v.All, node))
		}
		if seen && v.seesService(s.Service) {
			fn(node, s)
		} else {
			v.hide()
		}
	})
}

// ChecksOf returns the visible checks of a node.
func (v ReadableCatalog) ChecksOf(node string) []api.HealthCheck {
	return Visible(v.All.ChecksOf(node), v.Hidden, v.seesCheck)
}

// Checks returns all visible checks.
func (v ReadableCatalog) Checks() []api.HealthCheck {
	return Visible(v.All.Checks(), v.Hidden, v.seesCheck)
}

// Service returns the visible instances of a service on visible nodes.
func (v ReadableCatalog) Service(name string) []api.ServiceEntry {
	return Visible(v.All.Service(name), v.Hidden, func(e *api.ServiceEntry) bool { return v.seesService(e.Service.Service) && v.seesNode(e.Node.Node) })
}

// QueryName returns the name of a prepared query that rules must match, in its own spelling. A template may have the empty name.
// No rule applies to any other query without a name: its ID is the credential.
func QueryName(o *kv.Object) (name string, ruled bool) {
	return Decode[struct{ Name string }](o).Name, o.Alias != ""
}

// SeesAllQueries reports whether the identity sees every prepared query, whatever its query rules are. Only then may
// it list and explain those without a name.
func (v ReadableCatalog) SeesAllQueries() bool {
	return v.ID.May(aclrules.ACL, "", aclrules.Write)
}

func (v ReadableCatalog) seesObject(of kv.ObjectTable, o *kv.Object) bool {
	if of == kv.ACL {
		return v.ID.May(aclrules.ACL, "", aclrules.Read)
	}
	if v.SeesAllQueries() {
		return true
	}
	name, ruled := QueryName(o)
	return !ruled || v.ID.May(aclrules.Query, name, aclrules.Read)
}

// Object looks up a visible object by name.
func (v ReadableCatalog) Object(of kv.ObjectTable, name string) (kv.Object, bool) {
	o, ok := v.All.Object(of, name)
	if !ok || !v.seesObject(of, &o) {
		return kv.Object{}, false
	}
	return o, true
}

// Aliased looks up a visible object by alias.
func (v ReadableCatalog) Aliased(of kv.ObjectTable, alias string) (kv.Object, bool) {
	o, ok := v.All.Aliased(of, alias)
	if !ok || !v.seesObject(of, &o) {
		return kv.Object{}, false
	}
	return o, true
}

// Lists reports whether the identity may list an object, and calls Hidden if not.
func (v ReadableCatalog) Lists(of kv.ObjectTable, o *kv.Object) bool {
	listed := v.seesObject(of, o) && (of == kv.ACL || o.Alias != "" || v.SeesAllQueries())
	if !listed {
		v.hide()
	}
	return listed
}
