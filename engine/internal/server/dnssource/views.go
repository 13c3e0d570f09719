// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnssource

import (
	"context"
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
)

// viewNames is the dnsserver.Source of a client node.
type viewNames struct {
	node    Node
	store   *views.Store
	servers dnsserver.Source
}

// Views returns a source for DNS that reads services, nodes and prepared queries from views, and everything else from servers. It also
// queries servers whenever no view can be used.
func Views(node Node, store *views.Store, servers dnsserver.Source) dnsserver.Source {
	if node.DNS.DisableCache {
		return servers
	}
	return &viewNames{node, store, servers}
}

// Catalog implements dnsserver.Source.
func (s *viewNames) Catalog(ctx context.Context, datacenter string, fresh dnsserver.Freshness) (dnsserver.Catalog, error) {
	c, err := s.servers.Catalog(ctx, datacenter, fresh)
	if err != nil || datacenter != "" {
		return c, err
	}
	return viewCatalog{c, s, fresh}, nil
}

type viewCatalog struct {
	dnsserver.Catalog

	source *viewNames
	fresh  dnsserver.Freshness
}

// read returns a result without Content if no view can be used.
func (c viewCatalog) read(ctx context.Context, topic viewproto.Topic) views.Result {
	o := &c.source.node
	q := views.Query{Topic: topic, Secret: o.ACL.Token(acl.TokenDNS), Mode: views.Cached, MaxAge: c.fresh.MaxStale}
	if age := o.DNS.CacheMaxAge; age > 0 && (q.MaxAge == 0 || age < q.MaxAge) {
		q.MaxAge = age
	}
	if c.fresh.Leader {
		q.Mode = views.Leader
	}
	result, _ := c.source.store.Read(ctx, &q) // a server reports the error, if it applies there too
	return result
}

// Node implements dnsserver.Catalog.
func (c viewCatalog) Node(ctx context.Context, name string) (api.Node, bool, error) {
	switch content := c.read(ctx, viewproto.NewTopic(viewproto.Node, name)).Content; {
	case content == nil:
		return c.Catalog.Node(ctx, name)
	case content.Items.Len() == 0:
		return api.Node{}, false, nil
	default:
		return content.Items.Values()[0].Node.Node(), true, nil
	}
}

// Service implements dnsserver.Catalog.
func (c viewCatalog) Service(ctx context.Context, name string) (*dnsserver.Service, error) {
	content, cache := c.read(ctx, viewproto.NewTopic(viewproto.Service, name)).Content, c.source.node.Cache
	switch {
	case content == nil:
		return c.Catalog.Service(ctx, name)
	case content.Items.Len() == 0:
		return dnsserver.ServiceOf(nil), nil
	}
	s, err := memo.Get(ctx, cache, memo.Key("view", content.Key), content.Version, func(ctx context.Context, previous dnsService) (dnsService, int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		instances, err := sorted.Derive(previous.instances, content.Items, func(item *viewproto.Item) (*dnsserver.Instance, error) {
			return decodeForDNS(work, &item.Instance)
		})
		return newDNSService(instances), dnsInstanceBytes*instances.Len() + content.Bytes, err
	})
	return s.Service, err
}

// Query implements dnsserver.Catalog.
func (c viewCatalog) Query(ctx context.Context, e dnsserver.Execution) (api.QueryResult, bool, error) {
	node := &c.source.node
	run := prepared.ViewRunner{Datacenter: strings.ToLower(node.Datacenter), Read: c.readForQuery, Cache: node.Cache}
	found, err := run.Run(ctx, &prepared.Request{Name: e.Name, Need: e.Need})
	if errors.Is(err, prepared.ErrNeedsServer) {
		return c.Catalog.Query(ctx, e)
	}
	return queryResult(found, err)
}

func (c viewCatalog) readForQuery(ctx context.Context, topic viewproto.Topic) (prepared.View, bool) {
	r := c.read(ctx, topic)
	if r.Content == nil {
		return prepared.View{}, false
	}
	return prepared.View{Items: r.Items, Key: r.Key, Version: r.Version, Policy: r.Policy}, true
}
