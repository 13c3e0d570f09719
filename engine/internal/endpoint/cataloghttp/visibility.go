// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"context"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// memberBytes is the memory of an entry of a scope.
const memberBytes = lists.EntryBytes + 72

// namesOf returns the names of an element of any kv.Selection. For a check, the node's name is spelled as in the check.
func namesOf(rows *kv.Instance) lists.Names {
	names := lists.NamesOf(rows)
	if rows.Node == (kv.Row{}) {
		names.Node = checkField(rows.Checks[0], "Node")
	}
	return names
}

// A scope is the set of entries that a request covers before its parameters filter them. A response is marked as filtered
// by ACLs if any entry of the scope is hidden. If the mark depended on the parameters, a client could use it to probe the
// contents of hidden entries.
type scope struct {
	kind    kv.QueryKind // as in kv.Selection
	service string
	version uint64
}

func nodeScope(c kv.Catalog) scope {
	return scope{kind: kv.QueryNodes, version: c.Index(kv.Query{Kind: kv.QueryNodes})}
}

// members are one version of the names in a scope.
type members struct {
	lists.Members

	list lists.List[*lists.Names]
	// These change only when the names do, so a change of health does not alter them.
	version uint64
	classes *classes
}

// classes holds one sight for each digest of a mask, which stands for all that hide the same members.
type classes struct {
	mu     sync.Mutex
	byMask map[string]lists.WeakSight
}

// maxClasses limits the sights that members retain. Further ones stand only for themselves.
const maxClasses = 1024

// join returns the sight that stands for a mask. The first caller's candidate does, for as long as its identity exists.
func (c *classes) join(mask lists.Mask, candidate lists.Sight) lists.Sight {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, exists := c.byMask[mask.Digest]
	if exists {
		candidate, _ = known.Or(candidate)
	}
	if exists || len(c.byMask) < maxClasses {
		c.byMask[mask.Digest] = candidate.Weak()
	}
	return candidate
}

// narrow returns a sight that sees the same entries of a scope as s. Tokens that see the same entries receive the same sight,
// whatever their rules are, and therefore share responses. If it hides any, narrow marks the response as filtered.
func (e *Endpoints) narrow(ctx context.Context, p *request.Params, c acl.ReadableCatalog, s lists.Sight, to scope) (lists.Sight, error) {
	if s.SeesAll() {
		return s, nil
	}
	key := memo.Key(p.Partition, string(to.kind), to.service)
	m, err := e.members(ctx, key, c.All, to)
	if err != nil {
		return s, err
	}
	if to.kind == kv.QueryService {
		s = m.Narrow(s)
	}
	if s.SeesAll() {
		return s, nil
	}
	s, err = e.representative(ctx, key, m, s)
	if err == nil && !s.SeesAll() && c.Hidden != nil {
		c.Hidden()
	}
	return s, err
}

// representative returns the sight that stands for s among the members that have a cache key.
func (e *Endpoints) representative(ctx context.Context, key string, m *members, s lists.Sight) (lists.Sight, error) {
	classify := func(ctx context.Context, previous lists.WeakSight) (lists.WeakSight, int, error) {
		own, err := e.mask(ctx, key, m, s)
		if err != nil || own.Digest == "" {
			return lists.WeakSight{}, 0, err
		}
		// A response is updated under the key of its sight, so that must stay the same for as long as it can.
		candidate, _ := previous.Or(s)
		kept, err := e.mask(ctx, key, m, candidate)
		if err != nil || kept.Digest != own.Digest {
			candidate = s
		}
		return m.classes.join(own, candidate).Weak(), 0, err
	}
	class, err := memo.Get(ctx, e.cache, memo.Key(key, s.Nodes, s.Services), m.version, classify)
	if err != nil {
		return s, err
	}
	if shared, alive := class.Or(s); alive {
		return shared, nil
	}
	own, err := e.mask(ctx, key, m, s)
	if err != nil {
		return s, err
	}
	return m.classes.join(own, s), nil
}

func (e *Endpoints) members(ctx context.Context, key string, c kv.Catalog, of scope) (*members, error) {
	return memo.Get(ctx, e.cache, key, of.version, func(ctx context.Context, previous *members) (_ *members, bytes int, err error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		var m members
		if previous != nil {
			m = *previous
		}
		selection := kv.Selection{Kind: of.kind, Service: of.service, Status: api.HealthAny}
		m.list, err = m.list.At(c, selection, work.Spend, func(last *lists.Names, rows kv.Instance) *lists.Names {
			return namesOf(&rows).Or(last)
		})
		if err != nil {
			return nil, 0, err
		}
		if previous == nil || !m.list.Same(m.Names) {
			m.Members = m.Next(m.list.Map)
			m.version = of.version
			m.classes = &classes{byMask: map[string]lists.WeakSight{}}
		}
		return &m, memberBytes * m.list.Len(), nil
	})
}

// mask returns the mask of a sight for the members that have a cache key.
func (e *Endpoints) mask(ctx context.Context, key string, m *members, s lists.Sight) (lists.Mask, error) {
	return memo.Get(ctx, e.cache, memo.Key(key, s.Nodes, s.Services), m.version, func(ctx context.Context, previous lists.Mask) (lists.Mask, int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		if err := work.Spend(m.Names.Len() * lists.RowCost); err != nil {
			return lists.Mask{}, 0, err
		}
		mask := m.Mask(s, previous)
		return mask, mask.Bytes(), nil
	})
}
