// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cataloghttp serves service discovery: /v1/catalog, /v1/health and /v1/query.
package cataloghttp

import (
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Source provides the catalog for reads. On a server it is a blocking.Reader.
type Source interface {
	// Catalog returns the caller's view of a state that has at least the entries that q selects, and sets the index
	// headers. It obeys the consistency mode of p, and waits if p requests a blocking query.
	Catalog(w http.ResponseWriter, r *http.Request, p *request.Params, q kv.Query) (acl.View, error)
}

// Endpoints has the handlers of the package. They read from source and write through guard.
type Endpoints struct {
	node   *request.Node
	guard  *authz.Guard
	source Source
	others *prepared.Others
}

// New returns the endpoints of a node. Prepared queries fail over to others.
func New(node *request.Node, guard *authz.Guard, source Source, others *prepared.Others) *Endpoints {
	return &Endpoints{node: node, guard: guard, source: source, others: others}
}

func (e *Endpoints) Nodes(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryNodes})
	if err != nil {
		return err
	}
	nodes := []api.Node{}
	for _, n := range c.Nodes() {
		if p.HasMeta(&n) {
			nodes = append(nodes, n)
		}
	}
	e.nearest(r, p, c, func(from string, where proximity.Map) {
		proximity.Sort(nodes, from, where, func(n *api.Node) string { return n.Node })
	})
	return request.WriteFiltered(w, p, nodes)
}

// Node responds with null for an unknown node.
func (e *Endpoints) Node(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	n, services, err := e.nodeAt(w, r, p)
	if err != nil {
		return err
	}
	if n == nil {
		return request.WriteJSON(w, nil, p.Pretty)
	}
	byID := make(map[string]api.NodeService, len(services))
	for _, s := range services {
		byID[s.ID] = s
	}
	return request.WriteJSON(w, struct {
		Node     *api.Node
		Services map[string]api.NodeService
	}{n, byID}, p.Pretty)
}

func (e *Endpoints) NodeServices(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	n, services, err := e.nodeAt(w, r, p)
	if err != nil {
		return err
	}
	return request.WriteJSON(w, struct {
		Node     *api.Node
		Services []api.NodeService
	}{n, services}, p.Pretty)
}

// nodeAt returns the node whose name or ID is in the path, with its services. The node is nil if it does not exist.
func (e *Endpoints) nodeAt(w http.ResponseWriter, r *http.Request, p *request.Params) (*api.Node, []api.NodeService, error) {
	if p.Rest == "" {
		return nil, nil, request.BadRequest("Missing node name")
	}
	c, err := e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryNode, Key: p.Rest})
	if err != nil {
		return nil, nil, err
	}
	n, ok := c.Node(p.Rest)
	if !ok {
		return nil, nil, nil
	}
	services, err := request.Filtered(p, append([]api.NodeService{}, c.ServicesOf(n.Node)...))
	return &n, services, err
}

// Services responds with the names of all services, each with the union of its instances' tags.
func (e *Endpoints) Services(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryServices})
	if err != nil {
		return err
	}
	nodes := map[string]*api.Node{}
	if len(p.NodeMeta) > 0 || p.Filter.Text != "" { // only filters need the nodes
		for _, n := range c.Nodes() {
			nodes[strings.ToLower(n.Node)] = &n
		}
	}
	var services []api.CatalogService
	c.Services(func(node string, s *api.NodeService) {
		n := nodes[node]
		if n == nil {
			n = &api.Node{Node: node}
		}
		if p.HasMeta(n) {
			services = append(services, catalogServiceOf(n, s))
		}
	})
	if services, err = request.Filtered(p, services); err != nil {
		return err
	}
	tags := map[string]map[string]bool{}
	for i := range services {
		s := &services[i]
		if tags[s.ServiceName] == nil {
			tags[s.ServiceName] = map[string]bool{}
		}
		for _, t := range s.ServiceTags {
			tags[s.ServiceName][t] = true
		}
	}
	all := make(map[string][]string, len(tags))
	for name, has := range tags {
		all[name] = []string{}
		for t := range has {
			all[name] = append(all[name], t)
		}
		slices.Sort(all[name])
	}
	return request.WriteJSON(w, all, p.Pretty)
}

func (e *Endpoints) Service(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, err := e.serviceInstances(w, r, p)
	if err != nil {
		return err
	}
	services := make([]api.CatalogService, 0, len(all))
	for i := range all {
		services = append(services, catalogServiceOf(&all[i].Node, &all[i].Service))
	}
	return request.WriteFiltered(w, p, services)
}

func catalogServiceOf(n *api.Node, s *api.NodeService) api.CatalogService {
	return api.CatalogService{
		ID: n.ID, Node: n.Node, Address: n.Address, Datacenter: n.Datacenter, TaggedAddresses: n.TaggedAddresses, NodeMeta: n.Meta,
		ServiceKind: s.Kind, ServiceID: s.ID, ServiceName: s.Service, ServiceTags: s.Tags, ServiceAddress: s.Address, ServiceTaggedAddresses: s.TaggedAddresses,
		ServiceWeights: s.Weights, ServiceMeta: s.Meta, ServicePort: s.Port, ServiceSocketPath: s.SocketPath, ServiceEnableTagOverride: s.EnableTagOverride,
		ServicePorts: s.Ports, ServiceLocality: s.Locality, ServiceProxy: s.Proxy, ServiceConnect: s.Connect,
		CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex,
	}
}

// serviceInstances returns the instances of the service in the path that match ?node-meta and ?tag.
func (e *Endpoints) serviceInstances(w http.ResponseWriter, r *http.Request, p *request.Params) ([]api.ServiceEntry, error) {
	if p.Rest == "" {
		return nil, request.BadRequest("Missing service name")
	}
	c, err := e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryService, Key: p.Rest})
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(c.Service(p.Rest), func(s api.ServiceEntry) bool { return !p.HasMeta(&s.Node) || !p.HasTags(&s.Service) })
	e.nearest(r, p, c, func(from string, where proximity.Map) {
		proximity.Sort(all, from, where, func(e *api.ServiceEntry) string { return e.Node.Node })
	})
	return all, nil
}

// Datacenters lists the local datacenter first, and the others by name rather than by distance.
func (e *Endpoints) Datacenters(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	return request.WriteJSON(w, append([]string{e.node.Datacenter}, slices.Sorted(maps.Keys(e.node.Datacenters))...), p.Pretty)
}

// nearest calls sort to order results by distance if the request has ?near.
func (e *Endpoints) nearest(r *http.Request, p *request.Params, c acl.View, sort func(from string, where proximity.Map)) {
	if p.Near != "" {
		sort(prepared.From(c, p.Near, e.node.OriginNode(r), e.clientAddress(r)), e.node.Coordinates())
	}
}

// clientAddress returns the catalog address of the machine that sent a request. A client on this node's machine
// connects over loopback, so it gets the node's own address.
func (e *Endpoints) clientAddress(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // on error, host is empty and matches no node
	if ip := net.ParseIP(host); request.OriginOf(r.Context()) == nil && ip != nil && !ip.IsLoopback() {
		return host
	}
	if pool := e.node.Pool(); pool != nil {
		for _, m := range pool.Members() {
			if m.Name == e.node.OriginNode(r) {
				host, _ := contract.SplitAddress(m.Address)
				return host
			}
		}
	}
	return host
}
