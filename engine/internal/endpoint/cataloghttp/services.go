// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"context"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Services responds with the names of all services, each with the union of its instances' tags.
func (e *Endpoints) Services(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	q := kv.Query{Kind: kv.QueryServices}.And(kv.QueryNodes)
	c, err := e.source.Catalog(w, r, p, q)
	if err != nil {
		return err
	}
	if address, _, _ := dnsLookup(r); address.IsValid() {
		return request.WriteJSON(w, lookUpServices(c, address), p.Pretty)
	}
	ctx, version := r.Context(), c.All.Index(q)
	instances, nodes, err := e.serviceListSights(ctx, p, c, version)
	if err != nil {
		return err
	}
	l := serviceListing{nodes: nodes, listing: listing[api.CatalogService]{
		key: "catalog/services", version: version, sight: instances, decode: decodeCatalogService,
		catalog: c.All, selection: kv.Selection{Kind: kv.QueryServices, NodeMeta: p.NodeMeta},
	}}
	key := memo.Key(l.elementsKey(p), instances.Nodes, instances.Services, nodes.Nodes, p.Filter.Text)
	list, err := memo.Get(ctx, e.cache, key, version, func(ctx context.Context, previous *serviceList) (*serviceList, int, error) {
		if previous == nil {
			previous = &serviceList{}
		}
		if p.Filter.Text == "" {
			return l.nextUnfiltered(cpugate.Begin(ctx), previous)
		}
		return l.nextFiltered(ctx, e.cache, p, previous)
	})
	if err != nil {
		return err
	}
	return request.WriteShared(w, r, p, e.cache, key, version, list.body)
}

// serviceListSights returns which instances count for the list of services, and which nodes ?node-meta and ?filter may
// inspect.
func (e *Endpoints) serviceListSights(
	ctx context.Context, p *request.Params, c acl.ReadableCatalog, version uint64,
) (instances, nodes lists.Sight, err error) {
	instances, err = e.narrow(ctx, p, c, lists.SightOf(c.ID), scope{kind: kv.QueryServices, version: version})
	if err == nil && (len(p.NodeMeta) > 0 || p.Filter.Text != "") {
		nodes, err = e.narrow(ctx, p, c, lists.NodeSightOf(c.ID), nodeScope(c.All))
	}
	return instances, nodes, err
}

// A serviceListing is a listing of the instances of all services.
type serviceListing struct {
	listing[api.CatalogService]

	nodes lists.Sight // those that ?node-meta and ?filter may inspect
}

// A serviceList is one version of the list of services, as some requests see it.
type serviceList struct {
	serviceTags

	// These hold the service of each instance that counts. Only ?filter needs elements, which take several times the memory.
	unfiltered lists.List[kv.Row]
	filtered   sorted.Derived[kv.Row]
}

// countedBytes is the memory of an instance in a serviceList.
const countedBytes = lists.EntryBytes + 16

func (l *serviceListing) counts(n lists.Names) bool {
	return l.sight.Sees(n) && (len(l.selection.NodeMeta) == 0 || l.nodes.Sees(n))
}

func (l *serviceListing) nextUnfiltered(work *cpugate.Work, previous *serviceList) (*serviceList, int, error) {
	defer work.Done()
	counted, err := previous.unfiltered.At(l.catalog, l.selection, work.Spend, func(_ kv.Row, rows kv.Instance) kv.Row {
		if !l.counts(namesOf(&rows)) {
			return kv.Row{}
		}
		return rows.Service
	})
	if err != nil {
		return nil, 0, err
	}
	next := &serviceList{serviceTags: previous.next(previous.unfiltered.Map, counted.Map), unfiltered: counted}
	return next, next.bytes() + countedBytes*counted.Len(), nil
}

func (l *serviceListing) nextFiltered(ctx context.Context, cache *memo.Cache, p *request.Params, previous *serviceList) (*serviceList, int, error) {
	all, err := l.elements(ctx, cache, p)
	if err != nil {
		return nil, 0, err
	}
	work := cpugate.Begin(ctx)
	defer work.Done()
	counted, err := choose(work, p, previous.filtered, all, choice[api.CatalogService, kv.Row]{
		admits: func(one *element[api.CatalogService]) bool { return l.counts(one.names) },
		value:  l.visibleValue,
		result: func(one *element[api.CatalogService]) (kv.Row, error) { return one.rows.Service, nil },
	})
	if err != nil {
		return nil, 0, err
	}
	next := &serviceList{serviceTags: previous.next(previous.filtered.Map, counted.Map), filtered: counted}
	return next, next.bytes() + countedBytes*counted.Len() + sorted.SourceBytes*all.Len(), nil
}

// visibleValue returns an instance for a filter. Of a hidden node, the filter sees only the name.
func (l *serviceListing) visibleValue(one *element[api.CatalogService]) api.CatalogService {
	if l.nodes.Sees(one.names) {
		return l.value(one)
	}
	return catalogServiceOf(&api.Node{Node: strings.ToLower(one.names.Node)}, new(one.rows.Service.Service()))
}
