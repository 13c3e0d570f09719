// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Cataloger is a Backend that has a catalog of nodes, services and checks.
type Cataloger interface {
	// Catalog returns a partition's catalog, including every write that was acknowledged before the call. With Stale it
	// returns this node's current state.
	Catalog(ctx context.Context, partition string, c Consistency) (kv.Catalog, Meta, error)
}

var errNoCatalog = &statusError{http.StatusNotImplemented, "this node has no catalog"}

// maxRegistration bounds the body of a registration.
const maxRegistration = 512 << 10

// catalog returns the state from which to serve q, and sets the index headers. For a blocking query, it waits until the
// state is newer than the client's index.
func (h *handler) catalog(w http.ResponseWriter, r *http.Request, p *params, q kv.Query) (acl.View, error) {
	if err := p.filter.parse(); err != nil {
		return acl.View{}, err
	}
	wait, err := h.newBlockingQuery(w, p, q)
	if err != nil {
		return acl.View{}, err
	}
	c := p.consistency()
	if p.cached {
		c, p.maxStale = cachedRead(r)
	}
	for {
		all, m, err := h.data.Catalog(r.Context(), p.partition, c)
		if err == nil { // the node may have caught up with the start of a migration
			err = h.admitDuringMigration(r.Context(), p.traits)
		}
		switch {
		case p.cached && c == Stale && errors.Is(err, ErrNotReady):
			c = Default
		case err != nil:
			return acl.View{}, err
		case c == Stale && p.maxStale > 0 && m.LastContact > p.maxStale:
			c = Default // too stale for this client: read from the leader
		case wait.ready(all.Index(q)):
			writeMeta(w.Header(), all.Index(q), m, c)
			if p.cached {
				writeCacheMeta(w.Header(), m, c)
			}
			return all, nil
		default:
			if err := wait.wait(r.Context()); err != nil {
				return acl.View{}, err
			}
		}
	}
}

// hasMeta reports whether a node matches every ?node-meta=key:value.
func (p *params) hasMeta(n *api.Node) bool {
	return !slices.ContainsFunc(p.nodeMeta, func(want string) bool {
		name, value, _ := strings.Cut(want, ":")
		is, there := n.Meta[name]
		return !there || is != value
	})
}

// hasTags reports whether a service has every ?tag.
func (p *params) hasTags(s *api.NodeService) bool {
	return !slices.ContainsFunc(p.tags, func(want string) bool {
		return !slices.ContainsFunc(s.Tags, func(is string) bool { return strings.EqualFold(is, want) })
	})
}

func (h *handler) catalogNodes(w http.ResponseWriter, r *http.Request, p *params) error {
	c, err := h.catalog(w, r, p, kv.Query{Kind: kv.QueryNodes})
	if err != nil {
		return err
	}
	nodes := []api.Node{}
	for _, n := range c.Nodes() {
		if p.hasMeta(&n) {
			nodes = append(nodes, n)
		}
	}
	h.nearest(r, p, c, func(from string, where proximity.Map) {
		proximity.Sort(nodes, from, where, func(n *api.Node) string { return n.Node })
	})
	return writeFiltered(w, p, nodes)
}

// catalogNode responds with null for an unknown node.
func (h *handler) catalogNode(w http.ResponseWriter, r *http.Request, p *params) error {
	n, services, err := h.nodeAt(w, r, p)
	if err != nil || n == nil {
		return orNull(w, err, p)
	}
	byID := make(map[string]api.NodeService, len(services))
	for _, s := range services {
		byID[s.ID] = s
	}
	return writeJSON(w, struct {
		Node     *api.Node
		Services map[string]api.NodeService
	}{n, byID}, p.pretty)
}

func (h *handler) catalogNodeServices(w http.ResponseWriter, r *http.Request, p *params) error {
	n, services, err := h.nodeAt(w, r, p)
	if err != nil {
		return err
	}
	return writeJSON(w, struct {
		Node     *api.Node
		Services []api.NodeService
	}{n, services}, p.pretty)
}

func orNull(w http.ResponseWriter, err error, p *params) error {
	if err != nil {
		return err
	}
	return writeJSON(w, nil, p.pretty)
}

// nodeAt returns the node whose name or ID is in the path, with its services. The node is nil if it does not exist.
func (h *handler) nodeAt(w http.ResponseWriter, r *http.Request, p *params) (*api.Node, []api.NodeService, error) {
	if p.rest == "" {
		return nil, nil, badRequest("Missing node name")
	}
	c, err := h.catalog(w, r, p, kv.Query{Kind: kv.QueryNode, Key: p.rest})
	if err != nil {
		return nil, nil, err
	}
	n, ok := c.Node(p.rest)
	if !ok {
		return nil, nil, nil
	}
	services, err := filtered(p, append([]api.NodeService{}, c.ServicesOf(n.Node)...))
	return &n, services, err
}

// catalogServices responds with the names of all services, each with the union of its instances' tags.
func (h *handler) catalogServices(w http.ResponseWriter, r *http.Request, p *params) error {
	c, err := h.catalog(w, r, p, kv.Query{Kind: kv.QueryServices})
	if err != nil {
		return err
	}
	nodes := map[string]*api.Node{}
	if len(p.nodeMeta) > 0 || p.filter.text != "" { // only filters need the nodes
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
		if p.hasMeta(n) {
			services = append(services, catalogServiceOf(n, s))
		}
	})
	if services, err = filtered(p, services); err != nil {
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
	return writeJSON(w, all, p.pretty)
}

func (h *handler) catalogService(w http.ResponseWriter, r *http.Request, p *params) error {
	all, err := h.serviceInstances(w, r, p)
	if err != nil {
		return err
	}
	services := make([]api.CatalogService, 0, len(all))
	for i := range all {
		services = append(services, catalogServiceOf(&all[i].Node, &all[i].Service))
	}
	return writeFiltered(w, p, services)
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
func (h *handler) serviceInstances(w http.ResponseWriter, r *http.Request, p *params) ([]api.ServiceEntry, error) {
	if p.rest == "" {
		return nil, badRequest("Missing service name")
	}
	c, err := h.catalog(w, r, p, kv.Query{Kind: kv.QueryService, Key: p.rest})
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(c.Service(p.rest), func(e api.ServiceEntry) bool { return !p.hasMeta(&e.Node) || !p.hasTags(&e.Service) })
	h.nearest(r, p, c, func(from string, where proximity.Map) {
		proximity.Sort(all, from, where, func(e *api.ServiceEntry) string { return e.Node.Node })
	})
	return all, nil
}

func (h *handler) catalogDeregister(w http.ResponseWriter, r *http.Request, p *params) error {
	var d struct {
		api.CatalogDeregistration
		inScope
		writeRequest
		Address string // obsolete
	}
	if err := readJSON(w, r, &d); err != nil {
		return err
	}
	if err := p.selectPartition(d.Partition); err != nil {
		return err
	}
	switch {
	case !h.isHere(d.Datacenter):
		return errNoDatacenter
	case d.Node == "":
		return failed("Must provide node")
	}
	cmd, err := kv.Deregister(&d.CatalogDeregistration)
	if err == nil {
		err = h.data.mayRequestDeregistration(r.Context(), p.partition, &d.CatalogDeregistration)
	}
	return h.changeCatalog(w, r, p, cmd, err)
}

func (h *handler) changeCatalog(w http.ResponseWriter, r *http.Request, p *params, cmd kv.Command, err error) error {
	if err != nil {
		return err
	}
	res, err := h.data.Apply(r.Context(), p.partition, cmd)
	if err != nil {
		return err
	}
	if err := res.Refused(); err != nil {
		return failed(err.Error())
	}
	return writeJSON(w, true, p.pretty)
}

// isHere reports whether the datacenter in a request body is the local one.
func (h *handler) isHere(datacenter string) bool {
	return datacenter == "" || strings.EqualFold(datacenter, h.datacenter)
}

// failed returns a client error with status 500. Consul uses that status for these errors, and clients compare the
// text.
func failed(text string) error { return &statusError{http.StatusInternalServerError, text} }
