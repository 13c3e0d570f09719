// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// InstanceBytes is the typical size of an instance's JSON.
	InstanceBytes = 1 << 10
	// entryBytes estimates the memory of a decoded instance.
	entryBytes = 3 * InstanceBytes
	// chooseCost is the effort of checking or ranking an instance, in the unit of cpugate.Work.Spend.
	chooseCost = 64
	// rankingLifetime is how long an order by distance is used. Coordinates have no version, and gossip measures one per second.
	rankingLifetime = time.Second
)

// A service is one version of the decoded instances of a service, from the catalog or from a view.
type service struct {
	// key and version identify it in the cache.
	key     string
	version uint64
	entries sorted.Derived[*api.ServiceEntry]
}

func decode(work *cpugate.Work, rows *kv.Instance) (*api.ServiceEntry, error) {
	if err := work.Spend(lists.JSONBytes(rows)); err != nil {
		return nil, err
	}
	return new(rows.Entry()), nil
}

// selection returns the instances that a query selects and an identity may read. It is built once for each version of the
// service, and shared by all names and queries that have the same filters.
func (s service) selection(ctx context.Context, cache *memo.Cache, q *api.ServiceQuery, id *acl.Identity) (*selection, error) {
	if s.entries.Len() == 0 { // any client can invent the name of a service
		return newSelection(q, lists.Sight{}, nil), nil
	}
	sight := lists.SightOf(id)
	filters := fmt.Sprintf("%t %q %q %q %q", q.OnlyPassing, q.IgnoreCheckIDs, q.Tags, q.NodeMeta, q.ServiceMeta)
	key := memo.Key(s.key, sight.Nodes, sight.Services, filters)
	return memo.Get(ctx, cache, key, s.version, func(ctx context.Context, _ *selection) (*selection, int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		if err := work.Spend(s.entries.Len() * chooseCost); err != nil {
			return nil, 0, err
		}
		next := newSelection(q, sight, s.entries.Values())
		return next, entryBytes * len(next.entries), nil // the entries can outlive their version of the service
	})
}

// A selection holds the possible results of a query. It is safe for concurrent use.
type selection struct {
	entries []*api.ServiceEntry
	hidden  bool // the permissions hide an instance of the service
	census  func() dnshost.Census
	ranked  atomic.Pointer[ranking] // the last one that was used
}

// A ranking groups a selection by distance from a node.
type ranking struct {
	from  string
	at    time.Time
	tiers [][]*api.ServiceEntry
}

func newSelection(q *api.ServiceQuery, sight lists.Sight, all []*api.ServiceEntry) *selection {
	s := &selection{}
	for _, e := range all {
		switch {
		case !sight.Sees(lists.Names{Node: e.Node.Node, Service: e.Service.Service}):
			s.hidden = true
		case Matches(q, e):
			s.entries = append(s.entries, e)
		}
	}
	s.census = sync.OnceValue(func() dnshost.Census { return dnshost.CensusOf(s.entries) })
	return s
}

// shuffled yields the instances in random order.
func (s *selection) shuffled() iter.Seq[*api.ServiceEntry] { return proximity.Shuffled(s.entries) }

// nearest yields the instances by distance from a node, and in random order at equal distances.
func (s *selection) nearest(ctx context.Context, from string, where func() proximity.Map) (iter.Seq[*api.ServiceEntry], error) {
	if from == "" || len(s.entries) < 2 {
		return s.shuffled(), nil
	}
	r := s.ranked.Load()
	if r == nil || r.from != from || time.Since(r.at) >= rankingLifetime {
		work := cpugate.Begin(ctx)
		defer work.Done()
		if err := work.Spend(len(s.entries) * chooseCost); err != nil {
			return nil, err
		}
		tiers := proximity.Tiers(s.entries, from, where(), func(e **api.ServiceEntry) string { return (*e).Node.Node })
		r = &ranking{from: strings.Clone(from), at: time.Now(), tiers: tiers}
		s.ranked.Store(r)
	}
	return func(yield func(*api.ServiceEntry) bool) {
		for _, tier := range r.tiers {
			for e := range proximity.Shuffled(tier) {
				if !yield(e) {
					return
				}
			}
		}
	}, nil
}

// take returns the start of an order of the instances, as far as a request needs it.
func (s *selection) take(order iter.Seq[*api.ServiceEntry], a *Request) []api.ServiceEntry {
	if a.Need.Records > 0 {
		return a.Need.Take(s.census(), order)
	}
	count := len(s.entries)
	if a.Limit > 0 {
		count = min(count, a.Limit)
	}
	taken := make([]api.ServiceEntry, 0, count)
	for e := range order {
		taken = append(taken, *e)
		if len(taken) == count {
			break
		}
	}
	return taken
}
