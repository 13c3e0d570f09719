// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"context"
	"crypto/sha256"
	"iter"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// names are what a token must be allowed to read to see an entry. The service is empty for a node and its own checks.
type names struct{ node, service string }

// A sight describes which of a request's entries a token may see.
type sight struct {
	id *acl.Identity
	// nodes and services are the fingerprints of the token's rules. They are empty if the rules hide none of the entries.
	nodes, services string
}

func sightOf(c acl.View) sight {
	return sight{c.ID, c.ID.Fingerprint(acl.Node), c.ID.Fingerprint(acl.Service)}
}

// nodeSightOf is sightOf for requests about nodes alone.
func nodeSightOf(c acl.View) sight { return sight{id: c.ID, nodes: c.ID.Fingerprint(acl.Node)} }

func (s sight) seesAll() bool { return s.nodes == "" && s.services == "" }

func (s sight) sees(n names) bool {
	return (s.services == "" || n.service == "" || s.id.May(acl.Service, n.service, acl.Read)) && (s.nodes == "" || s.id.May(acl.Node, n.node, acl.Read))
}

// A scope is the set of entries that a request covers before its parameters filter them. A response is marked as filtered
// by ACLs if any entry of the scope is hidden. If the mark depended on the parameters, a client could use it to probe the
// contents of hidden entries.
type scope struct {
	key     string // the cache key of all; combined with version and the partition
	version uint64
	all     iter.Seq[names]
}

// within narrows the sight to a scope. If the token sees the whole scope, the result hides nothing. Otherwise within marks
// the response as filtered.
func (s sight) within(ctx context.Context, cache *memo.Cache, p *request.Params, c acl.View, of scope) (sight, error) {
	if s.seesAll() {
		return s, nil
	}
	hides, err := memo.Get(ctx, cache, memo.Key("hides", p.Partition, of.key, s.nodes, s.services), of.version, func(bool) (bool, int, error) {
		work := cache.Work(ctx)
		defer work.Done()
		for n := range of.all {
			if err := work.Spend(rowCost); err != nil || !s.sees(n) {
				return true, 0, err
			}
		}
		return false, 0, nil
	})
	if err != nil {
		return s, err
	}
	if !hides {
		return sight{id: s.id}, nil
	}
	if c.Hidden != nil {
		c.Hidden()
	}
	return s, nil
}

func nodeScope(c kv.Catalog) scope {
	return scope{"nodes", memo.CatalogVersion(c, kv.Query{Kind: kv.QueryNodes}), func(yield func(names) bool) {
		for node := range c.NodeRows() {
			if !yield(names{node: node.Name()}) {
				return
			}
		}
	}}
}

// members are the names of the instances of a service.
type members struct {
	all       []names
	spellings []string // of the service, usually one
	version   uint64   // changes only when all does, so a change of health does not alter it
}

// serviceSight returns the sight of the service in the path. For a token that may read the service and every node, its cost
// does not depend on the number of instances. Other tokens are evaluated again only when the instances' names change.
func (e *Endpoints) serviceSight(ctx context.Context, p *request.Params, c acl.View, version uint64) (sight, error) {
	s := sightOf(c)
	if s.seesAll() {
		return s, nil
	}
	m, err := memo.Get(ctx, e.cache, memo.Key(p.Partition, p.Rest), version, func(previous members) (members, int, error) {
		work := e.cache.Work(ctx)
		defer work.Done()
		if err := work.Spend(2 * len(previous.all) * rowCost); err != nil {
			return members{}, 0, err
		}
		m := members{version: version}
		for _, one := range c.All.Instances(p.Rest, nil, nil) {
			m.all = append(m.all, names{one.Node.Name(), one.Service.Name()})
			m.spellings = append(m.spellings, one.Service.Name())
		}
		slices.Sort(m.spellings)
		m.spellings = slices.Clone(slices.Compact(m.spellings))
		if previous.version != 0 && slices.Equal(m.all, previous.all) {
			m = previous
		}
		return m, 64 * len(m.all), nil
	})
	if err != nil {
		return s, err
	}
	if !slices.ContainsFunc(m.spellings, func(name string) bool { return !c.ID.May(acl.Service, name, acl.Read) }) {
		s.services = ""
	}
	return s.within(ctx, e.cache, p, c, scope{memo.Key("service", p.Rest), m.version, slices.Values(m.all)})
}

// A mask holds which elements of a list a token sees. The zero mask has all of them.
type mask struct {
	hidden []byte // a bit per element
	digest string // of hidden, so that tokens with different rules share a body if they see the same elements
}

func (m mask) has(i int) bool { return m.hidden == nil || m.hidden[i/8]&(1<<(i%8)) == 0 }

// mask returns the mask of the list with a key and a version, which has n elements.
func (s sight) mask(ctx context.Context, cache *memo.Cache, key string, version uint64, n int, namesOf func(int) names) (mask, error) {
	if s.seesAll() {
		return mask{}, nil
	}
	return memo.Get(ctx, cache, memo.Key(key, s.nodes, s.services), version, func(mask) (mask, int, error) {
		work := cache.Work(ctx)
		defer work.Done()
		if err := work.Spend(n * rowCost); err != nil {
			return mask{}, 0, err
		}
		hidden := make([]byte, (n+7)/8)
		for i := range n {
			if !s.sees(namesOf(i)) {
				hidden[i/8] |= 1 << (i % 8)
			}
		}
		digest := sha256.Sum256(hidden)
		return mask{hidden, string(digest[:])}, len(hidden), nil
	})
}
