// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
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
		instances       lists.List[*kv.Instance] // of a service
		definitions     definitions              // of viewproto.Queries
	}
}

// A version is the content of a topic at one index. It is immutable, apart from its cache.
type version struct {
	index   uint64
	all     *viewproto.List                 // nil if it exceeds viewproto.MaxListBytes
	items   sorted.Derived[*viewproto.Item] // those of all
	members *members

	selections shared[string, *selection] // by the digest of their mask
}

func (t *topic) query() kv.Query {
	switch t.name.Kind {
	case viewproto.Node: // a node's own index also covers its services, and not its ID
		return kv.Query{Kind: kv.QueryNodes}
	case viewproto.Queries:
		return kv.Query{Kind: kv.QueryPrepared}
	}
	return kv.Query{Kind: kv.QueryService, Key: t.name.Name}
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
	switch {
	case last != nil && index == t.mu.index:
	case t.name.Kind == viewproto.Queries:
		t.mu.newest, t.mu.definitions = t.mu.definitions.next(last, index, c)
	default:
		next := newVersion(last, index, t.instancesLocked(c))
		if last == nil || t.name.Kind != viewproto.Node || next.all.Digest != last.all.Digest {
			t.mu.newest = next
		}
	}
	t.mu.index, t.mu.position = index, position
	return t.mu.newest
}

func (t *topic) instancesLocked(c kv.Catalog) (instances sorted.Map[*kv.Instance]) {
	if t.name.Kind == viewproto.Service {
		service := kv.Selection{Kind: kv.QueryService, Service: t.name.Name}
		t.mu.instances, _ = t.mu.instances.At(c, service, lists.Unlimited, lists.Rows) // only a limit can fail it
		return t.mu.instances.Map
	}
	if node := c.NodeRow(t.name.Name); node != (kv.Row{}) {
		return instances.With([]sorted.Entry[*kv.Instance]{{Value: &kv.Instance{Node: node}}})
	}
	return instances
}

var errTooLarge = errors.New("the instances exceed the limit of a view")

// newVersion encodes the instances that differ from those of last, which may be nil.
func newVersion(last *version, index uint64, instances sorted.Map[*kv.Instance]) *version {
	if last == nil || last.all == nil {
		last = &version{all: viewproto.Empty, members: &members{}}
	}
	encoded := 0
	items, err := sorted.Derive(last.items, instances, func(one *kv.Instance) (*viewproto.Item, error) {
		if encoded > viewproto.MaxListBytes {
			return nil, errTooLarge
		}
		item := viewproto.NewItem(one)
		encoded += item.Bytes()
		return item, nil
	})
	all := last.all.Next(items.Map)
	if err != nil || all.Bytes > viewproto.MaxListBytes {
		return &version{index: index}
	}
	return &version{index: index, all: all, items: items, members: last.members.next(last.all, all)}
}

// members are the names of a version's instances. Versions that differ only in health share them, so that such a change
// evaluates no rules.
type members struct {
	lists.Members

	masks shared[lists.Rules, lists.Mask]
}

// next returns the members of the list to. m must be those of from.
func (m *members) next(from, to *viewproto.List) *members {
	var changes []sorted.Entry[*lists.Names]
	for change := range sorted.Diff(from.Items, to.Items) {
		member := sorted.Entry[*lists.Names]{Key: change.Key}
		if change.New != nil {
			member.Value = lists.NamesOf(&change.New.Instance).Or(m.Names.Get(change.Key))
		}
		changes = append(changes, member)
	}
	names := m.Names.With(changes)
	if names.Same(m.Names) {
		return m
	}
	return &members{Members: m.Next(names)}
}

// A viewpoint is a sight with what it hides of some members.
type viewpoint struct {
	sight lists.Sight
	mask  lists.Mask
}

// viewpoint evaluates a sight. previous is its viewpoint of other members, or any other, which saves no work.
func (m *members) viewpoint(sight lists.Sight, previous viewpoint) viewpoint {
	if sight.SeesAll() {
		return viewpoint{}
	}
	return viewpoint{sight, m.masks.get(sight.Rules, maxMasks, func() lists.Mask { return m.Mask(sight, previous.mask) })}
}

// A selection is the instances of a version that a mask leaves.
type selection struct {
	list *viewproto.List
	// If the mask hides any, items are those of list, and were selected by the sight of from.
	items sorted.Derived[*viewproto.Item]
	from  viewpoint

	deltas shared[viewproto.Digest, []byte] // by the list that they apply to
}

// selection returns what is visible from a viewpoint of the version's members. It updates last, which is a selection of any version,
// if the sight that has selected that hides the same instances of this version.
func (v *version) selection(from viewpoint, last *selection) *selection {
	return v.selections.get(from.mask.Digest, maxMasks, func() *selection {
		if from.mask.Digest == "" {
			return &selection{list: v.all}
		}
		s := &selection{items: last.items, from: v.members.viewpoint(last.from.sight, last.from)}
		if s.from.mask.Digest != from.mask.Digest {
			s = &selection{from: from}
		}
		s.items = sorted.Select(s.items, v.all.Items, func(item *viewproto.Item) *viewproto.Item {
			if !s.from.sight.Sees(lists.NamesOf(&item.Instance)) {
				return nil
			}
			return item
		})
		s.list = last.list.Next(s.items.Map)
		return s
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
