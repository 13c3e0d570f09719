// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// Published returns the JSON of a query as client nodes receive it. It has no ID and no session, and a placeholder for the token.
func Published(o kv.Object) []byte {
	stored, _ := Definition(o, true)
	q := api.PreparedQuery{Name: stored.Name, Template: stored.Template, Service: stored.Service, DNS: stored.DNS}
	if stored.Token != "" {
		q.Token = acl.HiddenSecret
	}
	text, _ := json.Marshal(q) // its types always encode
	return text
}

// published implements Stored for a view of the topic viewproto.Queries.
type published struct{ items sorted.Map[*viewproto.Item] }

func (published) ByID(string) (*api.PreparedQuery, bool) { return nil, false }

func (p published) ByAlias(alias string) (*api.PreparedQuery, bool) {
	item := p.items.Get(alias)
	if item == nil {
		return nil, false
	}
	return Definition(kv.Object{JSON: item.Definition}, true)
}

// A View is a client node's copy of a topic, as the caller's token may read it.
type View struct {
	Items sorted.Map[*viewproto.Item]
	// Key and Version are those of views.Content.
	Key     string
	Version uint64
	Policy  viewproto.Policy
}

// ViewRunner executes queries at a client node.
type ViewRunner struct {
	Datacenter string
	// Read returns false if no view of a topic can be used.
	Read  func(ctx context.Context, topic viewproto.Topic) (View, bool)
	Cache *memo.Cache
}

// ErrNeedsServer means that the views of a client node do not determine the result of a query.
var ErrNeedsServer = errors.New("only a server can execute the query")

// Run returns what Runner.Run would, or else ErrNeedsServer. Only servers know the IDs and the tokens of queries, the coordinates
// of all nodes, and the other datacenters.
func (r *ViewRunner) Run(ctx context.Context, a *Request) (*api.QueryResult, error) {
	if a.Near != "" || uuids.Valid(a.Name) {
		return nil, ErrNeedsServer
	}
	definitions, ok := r.Read(ctx, viewproto.Topic{Kind: viewproto.Queries})
	if !ok {
		return nil, ErrNeedsServer
	}
	q, err := Find(published{definitions.Items}, a.Name)
	if err != nil {
		return nil, err
	}
	usesToken := func(v View) bool { return q.Token != "" && v.Policy != viewproto.PolicyOff }
	if q.Service.Near != "" || usesToken(definitions) {
		return nil, ErrNeedsServer
	}
	instances, ok := r.Read(ctx, viewproto.NewTopic(viewproto.Service, q.Service.Service))
	if !ok || usesToken(instances) { // ACLs may have been enabled between the two reads
		return nil, ErrNeedsServer
	}
	all, err := r.service(ctx, instances)
	if err != nil {
		return nil, err
	}
	found, err := all.selection(ctx, r.Cache, &q.Service, nil) // the server has applied the permissions
	if err != nil {
		return nil, err
	}
	if len(found.entries) == 0 && MayFailOver(&q.Service.Failover) {
		return nil, ErrNeedsServer
	}
	return &api.QueryResult{Service: q.Service.Service, Nodes: found.take(found.shuffled(), a), DNS: q.DNS, Datacenter: r.Datacenter}, nil
}

// service decodes the instances of a view that have changed since the last call.
func (r *ViewRunner) service(ctx context.Context, v View) (service, error) {
	if v.Items.Len() == 0 {
		return service{}, nil
	}
	key := memo.Key(v.Key)
	return memo.Get(ctx, r.Cache, key, v.Version, func(ctx context.Context, previous service) (service, int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		entries, err := sorted.Derive(previous.entries, v.Items, func(item *viewproto.Item) (*api.ServiceEntry, error) {
			return decode(work, &item.Instance)
		})
		return service{key, v.Version, entries}, entryBytes * entries.Len(), err
	})
}
