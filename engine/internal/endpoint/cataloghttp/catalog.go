// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cataloghttp serves service discovery: /v1/catalog, /v1/health and /v1/query.
package cataloghttp

import (
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// A Source provides the catalog for reads. On a server it is a blocking.Reader.
type Source interface {
	// Catalog returns the caller's view of a state that has at least the entries that q selects, and sets the index
	// headers. It obeys the consistency mode of p, and waits if p requests a blocking query.
	Catalog(w http.ResponseWriter, r *http.Request, p *request.Params, q kv.Query) (acl.ReadableCatalog, error)
}

// Views takes the place of a Source on a client node, for the routes with routeattr.View. It is a blocking.ViewReader.
type Views interface {
	// Service returns the instances of the service in the path that the caller may read, and sets the headers.
	Service(w http.ResponseWriter, r *http.Request, p *request.Params) (*views.Content, error)
}

// Endpoints has the handlers of the package. They read from source and write through guard.
type Endpoints struct {
	node   *request.Node
	guard  *authz.Guard
	source Source
	views  Views // nil on a server
	others *prepared.Others
	cache  *memo.Cache
}

// New returns the endpoints of a node. Prepared queries fail over to others.
func New(node *request.Node, guard *authz.Guard, source Source, held Views, others *prepared.Others, cache *memo.Cache) *Endpoints {
	return &Endpoints{node: node, guard: guard, source: source, views: held, others: others, cache: cache}
}

func (e *Endpoints) Nodes(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	q := kv.Query{Kind: kv.QueryNodes}
	address, domain, forDNS := dnsLookup(r)
	if address.IsValid() {
		q = q.And(kv.QueryServices)
	}
	c, err := e.source.Catalog(w, r, p, q)
	if err != nil {
		return err
	}
	if forDNS {
		if address.IsValid() && len(c.ServicesAt(address)) == 0 {
			w.Header().Set(dnshost.NoServicesHeader, "true")
		}
		return request.WriteJSON(w, lookUpNodes(c, address, domain), p.Pretty)
	}
	l := listing[api.Node]{
		key: "catalog/nodes", version: c.All.Index(q), decode: func(rows *kv.Instance) api.Node { return rows.Node.Node() },
		catalog: c.All, selection: kv.Selection{Kind: kv.QueryNodes, NodeMeta: p.NodeMeta},
	}
	l.sight, err = e.narrow(r.Context(), p, c, lists.NodeSightOf(c.ID), nodeScope(c.All))
	if err != nil {
		return err
	}
	return l.serve(e, w, r, p, c)
}

// Node responds with null for an unknown node.
func (e *Endpoints) Node(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	return e.serveNode(w, r, p, func(n *api.Node, services []api.NodeService) any {
		if n == nil {
			return nil
		}
		byID := make(map[string]api.NodeService, len(services))
		for _, s := range services {
			byID[s.ID] = s
		}
		return struct {
			Node     *api.Node
			Services map[string]api.NodeService
		}{n, byID}
	})
}

func (e *Endpoints) NodeServices(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	return e.serveNode(w, r, p, func(n *api.Node, services []api.NodeService) any {
		return struct {
			Node     *api.Node
			Services []api.NodeService
		}{n, services}
	})
}

// nodeQuery returns the query for a node and its services. The catalog records changes by name, and an ID can move from one
// name to another, so whatever may be an ID depends on all nodes.
func nodeQuery(nameOrID string) kv.Query {
	q := kv.Query{Kind: kv.QueryNode, Key: nameOrID}
	if !uuids.Valid(nameOrID) {
		return q
	}
	return q.And(kv.QueryNodes, kv.QueryServices, kv.QueryChecks)
}

// serveNode responds with the form of the node whose name or ID is in the path, and of its services. The node is nil if it does
// not exist.
func (e *Endpoints) serveNode(w http.ResponseWriter, r *http.Request, p *request.Params, form func(*api.Node, []api.NodeService) any) error {
	if p.Rest == "" {
		return request.BadRequest("Missing node name")
	}
	c, err := e.source.Catalog(w, r, p, nodeQuery(p.Rest))
	if err != nil {
		return err
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		n, ok := c.Node(p.Rest)
		if !ok {
			return form(nil, nil), nil
		}
		if err := visitNode(c, n.Node, work.Spend); err != nil {
			return nil, err
		}
		services, err := request.Filtered(work, p, append([]api.NodeService{}, c.ServicesOf(n.Node)...))
		return form(&n, services), err
	})
}

// visitNode announces the decoding of a node's services and checks.
func visitNode(c acl.ReadableCatalog, node string, spend func(int) error) error {
	for size := range c.All.RowSizes(node) {
		if err := spend(size); err != nil {
			return err
		}
	}
	return nil
}

func (e *Endpoints) Service(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	return serveInstances(e, w, r, p, &listing[api.CatalogService]{key: "catalog/service", split: withoutChecks, decode: decodeCatalogService})
}

func withoutChecks(rows kv.Instance) []kv.Instance {
	rows.Checks = nil
	return []kv.Instance{rows}
}

func decodeCatalogService(rows *kv.Instance) api.CatalogService {
	return catalogServiceOf(new(rows.Node.Node()), new(rows.Service.Service()))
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

// serveInstances completes and serves a listing of the service in the path.
func serveInstances[T any](e *Endpoints, w http.ResponseWriter, r *http.Request, p *request.Params, l *listing[T]) error {
	if p.Rest == "" {
		return request.BadRequest("Missing service name")
	}
	l.selection = kv.Selection{Kind: kv.QueryService, Service: p.Rest, Tags: p.Tags, NodeMeta: p.NodeMeta}
	if e.views != nil {
		content, err := e.views.Service(w, r, p)
		if err != nil {
			return err
		}
		l.key, l.version = memo.Key(l.key, "view", content.Key), content.Version
		l.view = content
		return l.serve(e, w, r, p, acl.ReadableCatalog{}) // only ?near reads the catalog, and it is relayed
	}
	q := kv.Query{Kind: kv.QueryService, Key: p.Rest}
	c, err := e.source.Catalog(w, r, p, q)
	if err != nil {
		return err
	}
	l.key, l.version = memo.Key(l.key, p.Rest), c.All.Index(q)
	l.catalog = c.All
	l.sight, err = e.narrow(r.Context(), p, c, lists.SightOf(c.ID), scope{kv.QueryService, p.Rest, l.version})
	if err != nil {
		return err
	}
	return l.serve(e, w, r, p, c)
}

// Datacenters lists the local datacenter first, and the others by name rather than by distance.
func (e *Endpoints) Datacenters(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	return request.WriteJSON(w, append([]string{e.node.Datacenter}, slices.Sorted(maps.Keys(e.node.Datacenters()))...), p.Pretty)
}

// clientAddress returns the address of the machine on whose behalf a request was sent, for near=_ip. It only affects an order, so
// any client may state it. The zero Addr stands for the node that received the request.
func clientAddress(r *http.Request) netip.Addr {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-For"), ",")
	if ip, err := netip.ParseAddr(strings.TrimSpace(first)); err == nil {
		return ip.Unmap().WithZone("")
	}
	sender := r.RemoteAddr
	if request.OriginOf(r.Context()) != nil {
		caller, _ := relay.CallerOf(r.Context()) // empty for a client node's own request
		sender = caller.Address
	}
	at, _ := netip.ParseAddrPort(sender) // the zero value for a Unix socket
	return at.Addr().Unmap().WithZone("")
}
