// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Services responds with the names of all services, each with the union of its instances' tags.
func (e *Endpoints) Services(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryServices})
	if err != nil {
		return err
	}
	if address, _, _ := dnsLookup(r); address.IsValid() {
		return request.WriteJSON(w, lookUpServices(c, address), p.Pretty)
	}
	ctx, version := r.Context(), newestVersion(c.All, kv.QueryNodes, kv.QueryServices)
	instances, nodes, err := e.serviceListSights(ctx, p, c, version)
	if err != nil {
		return err
	}
	key := memo.Key("catalog/services", selection(p), instances.nodes, instances.services, nodes.nodes, p.Filter.Text, strconv.FormatBool(p.Pretty))
	body, err := memo.Get(ctx, e.cache, key, version, func(previous *memo.Body) (*memo.Body, int, error) {
		work := e.cache.Work(ctx)
		defer work.Done()
		if previous != nil {
			if err := work.Spend(previous.Len()); err != nil {
				return nil, 0, err
			}
		}
		tags, err := serviceTags(work, p, c.All, instances, nodes)
		if err != nil {
			return nil, 0, err
		}
		encoded, err := json.Marshal(tags)
		if err != nil {
			return nil, 0, err
		}
		return sized(request.Format(p, memo.NewBody(encoded)))
	})
	if err != nil {
		return err
	}
	return request.WriteBody(w, r, e.cache, body)
}

// serviceListSights returns which instances count for the list of services, and which nodes ?node-meta and ?filter may
// inspect. Without acl.Mode.Exact, an instance also counts if its node is hidden.
func (e *Endpoints) serviceListSights(ctx context.Context, p *request.Params, c acl.View, version uint64) (instances, nodes sight, err error) {
	if instances = sightOf(c); !c.ID.Mode().Exact {
		instances.nodes = ""
	}
	instances, err = instances.within(ctx, e.cache, p, c, scope{"services", version, func(yield func(names) bool) {
		for node, service := range c.All.ServiceRows() {
			if !yield(names{node.Name(), service.Name()}) {
				return
			}
		}
	}})
	if err == nil && (len(p.NodeMeta) > 0 || p.Filter.Text != "") {
		nodes, err = nodeSightOf(c).within(ctx, e.cache, p, c, nodeScope(c.All))
	}
	return instances, nodes, err
}

func serviceTags(work *memo.Work, p *request.Params, c kv.Catalog, instances, nodes sight) (map[string][]string, error) {
	if instances.nodes == "" && nodes.seesAll() && p.Filter.Text == "" { // the catalog's index has the result
		tags := c.ServiceTags(p.NodeMeta...)
		err := work.Spend(len(tags) * rowCost)
		maps.DeleteFunc(tags, func(service string, _ []string) bool { return !instances.sees(names{service: service}) })
		return tags, err
	}
	var failed error
	visible := func(yield func(node, service kv.Row) bool) {
		for node, service := range c.ServiceRows(p.NodeMeta...) {
			cost := rowCost
			if p.Filter.Text != "" {
				cost += len(p.Filter.Text) + len(service.JSON())
			}
			if failed = work.Spend(cost); failed != nil {
				return
			}
			seen := instances.sees(names{node.Name(), service.Name()}) && (len(p.NodeMeta) == 0 || nodes.sees(names{node: node.Name()}))
			if seen && !yield(node, service) {
				return
			}
		}
	}
	tags := map[string][]string{}
	add := func(service kv.Row) { tags[service.Name()] = append(tags[service.Name()], service.Tags()...) }
	if p.Filter.Text == "" {
		for _, service := range visible {
			add(service)
		}
	} else if err := request.Select(p, catalogServices(visible, nodes), func(service kv.Row, _ api.CatalogService) { add(service) }); err != nil {
		return nil, err
	}
	for service, all := range tags {
		slices.Sort(all)
		tags[service] = append([]string{}, slices.Compact(all)...)
	}
	return tags, failed
}

// catalogServices decodes instances for a filter. Of a hidden node, the filter sees only the name.
func catalogServices(rows iter.Seq2[kv.Row, kv.Row], nodes sight) iter.Seq2[kv.Row, api.CatalogService] {
	return func(yield func(kv.Row, api.CatalogService) bool) {
		var last kv.Row
		var n api.Node
		for node, service := range rows {
			if node != last {
				if last, n = node, (api.Node{Node: strings.ToLower(node.Name())}); nodes.sees(names{node: node.Name()}) {
					n = node.Node()
				}
			}
			if !yield(service, catalogServiceOf(&n, new(service.Service()))) {
				return
			}
		}
	}
}

// newestVersion returns the version of a result that depends on several tables. They all use the catalog's index.
func newestVersion(c kv.Catalog, tables ...kv.QueryKind) (version uint64) {
	for _, kind := range tables {
		version = max(version, memo.CatalogVersion(c, kv.Query{Kind: kind}))
	}
	return version
}
