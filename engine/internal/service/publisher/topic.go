// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Limits of what a version retains for sharing. Beyond them, results are computed again.
const (
	maxMasks  = 1024
	maxDeltas = 16
)

// A topic holds the newest version of a part of the catalog.
type topic struct {
	name      viewproto.Topic
	sessions  map[*session]int        // their subscriptions; guarded by Publisher.mu
	announced atomic.Pointer[version] // the last one for which the sessions were woken

	mu struct {
		sync.Mutex
		newest *version
		// index is that of the topic's query, and position that of the whole catalog, when newest was last found current.
		index, position uint64
	}
}

// A version is the content of a topic at one index. It is immutable, apart from its cache.
type version struct {
	index   uint64
	all     *viewproto.List // nil if it exceeds viewproto.MaxListBytes
	members *members

	selections shared[mask, *selection]
}

func (t *topic) query() kv.Query {
	if t.name.Kind == viewproto.Node { // a node's own index also covers its services, and not its ID
		return kv.Query{Kind: kv.QueryNodes}
	}
	return kv.Query{Kind: kv.QueryService, Key: t.name.Name}
}

// outdated reports whether at would have to replace an existing version.
func (t *topic) outdated(c kv.Catalog) bool {
	position := c.Index(catalogQuery)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.newest == nil || position <= t.mu.position {
		return false
	}
	if c.Index(t.query()) != t.mu.index {
		return true
	}
	t.mu.position = position
	return false
}

// at returns a version that is at least as recent as c.
func (t *topic) at(c kv.Catalog) *version {
	position := c.Index(catalogQuery)
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.mu.newest
	if last != nil && position <= t.mu.position {
		return last
	}
	index := c.Index(t.query())
	if last == nil || index != t.mu.index {
		next := newVersion(last, index, t.instances(c))
		if last == nil || t.name.Kind != viewproto.Node || next.all.Digest != last.all.Digest {
			t.mu.newest = next
		}
	}
	t.mu.index, t.mu.position = index, position
	return t.mu.newest
}

func (t *topic) instances(c kv.Catalog) []kv.Instance {
	if t.name.Kind == viewproto.Service {
		return c.Instances(t.name.Name, nil, nil)
	}
	if node := c.NodeRow(t.name.Name); node != (kv.Row{}) {
		return []kv.Instance{{Node: node}}
	}
	return nil
}

// newVersion encodes the instances that differ from those of last, which may be nil.
func newVersion(last *version, index uint64, instances []kv.Instance) *version {
	var old []*viewproto.Item
	if last != nil && last.all != nil {
		old = last.all.Items
	}
	v := &version{index: index, members: &members{names: make([]names, len(instances))}}
	items, bytes := make([]*viewproto.Item, len(instances)), 0
	for i := range instances {
		one := &instances[i]
		for len(old) > 0 && old[0].Key < one.Key {
			old = old[1:]
		}
		if len(old) > 0 && old[0].Same(one) {
			items[i] = old[0]
		} else {
			items[i] = viewproto.NewItem(one)
		}
		if bytes += items[i].Bytes(); bytes > viewproto.MaxListBytes {
			return &version{index: index}
		}
		m := v.members
		m.names[i] = names{one.Node.Name(), one.Service.Name()}
		if name := one.Service.Name(); name != "" && (len(m.services) == 0 || m.services[len(m.services)-1] != name) {
			m.services = append(m.services, name)
		}
	}
	v.all = viewproto.NewList(items)
	if last != nil && last.members != nil && slices.Equal(last.members.names, v.members.names) {
		v.members = last.members
	}
	return v
}

// names are what a token must be allowed to read to see an instance. The service is empty for a node alone.
type names struct{ node, service string }

// members are the names of a version's instances. Versions that differ only in health share them, so that such a change
// evaluates no rules.
type members struct {
	names    []names
	services []string // the spellings of the service, usually one

	masks shared[[2]string, mask] // by the fingerprints of the rules for nodes and services
}

// A mask has a bit for each instance that is hidden from a token. It is empty if none is.
type mask string

func (m mask) hides(i int) bool { return m != "" && m[i/8]&(1<<(i%8)) != 0 }

func (m *members) maskOf(id *acl.Identity) mask {
	hidesService := func(name string) bool { return name != "" && !id.May(acl.Service, name, acl.Read) }
	rules := [2]string{id.Fingerprint(acl.Node)}
	if slices.ContainsFunc(m.services, hidesService) {
		rules[1] = id.Fingerprint(acl.Service)
	} else if rules[0] == "" {
		return ""
	}
	return m.masks.get(rules, maxMasks, func() mask {
		hidden, some := make([]byte, (len(m.names)+7)/8), false
		for i, n := range m.names {
			if hidesService(n.service) || !id.May(acl.Node, n.node, acl.Read) {
				hidden[i/8] |= 1 << (i % 8)
				some = true
			}
		}
		if !some {
			return ""
		}
		return mask(hidden)
	})
}

// A selection is the instances of a version that a mask leaves.
type selection struct {
	list   *viewproto.List
	deltas shared[viewproto.Digest, []byte] // by the list that they apply to
}

func (v *version) selection(m mask) *selection {
	return v.selections.get(m, maxMasks, func() *selection {
		if m == "" {
			return &selection{list: v.all}
		}
		var items []*viewproto.Item
		for i, item := range v.all.Items {
			if !m.hides(i) {
				items = append(items, item)
			}
		}
		return &selection{list: viewproto.NewList(items)}
	})
}

func (s *selection) deltaFrom(old *viewproto.List) []byte {
	return s.deltas.get(old.Digest, maxDeltas, func() []byte { return viewproto.Diff(old, s.list) })
}

// shared retains results for concurrent callers. The zero value is ready.
type shared[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]V
}

// get returns the retained value for a key, or else builds one. Builds take turns, so that thousands of sessions cannot
// occupy every core. At the limit, the retained values are discarded.
func (s *shared[K, V]) get(key K, limit int, build func() V) V {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok := s.values[key]
	if !ok {
		if s.values == nil || len(s.values) >= limit {
			s.values = map[K]V{}
		}
		value = build()
		s.values[key] = value
	}
	return value
}
