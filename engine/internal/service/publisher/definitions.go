// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"bytes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// definitions holds the stored JSON behind each item of the topic viewproto.Queries, by alias.
type definitions map[string][]byte

// definitionsOf returns false if the definitions exceed the limit. It decodes none, because every client node then repeats its
// refused subscription.
func definitionsOf(c kv.Catalog) (definitions, bool) {
	all := definitions{}
	size := 0
	for o := range c.AllObjects(kv.Queries, "") {
		if o.Alias == "" { // it has no name, and its ID is a credential
			continue
		}
		size += len(o.Alias) + len(o.JSON)
		if size > maxDefinitionBytes {
			return nil, false
		}
		all[o.Alias] = o.JSON
	}
	return all, true
}

// next returns the version of that topic in c, and its definitions. It encodes those that differ from d, which must be the
// definitions of last. last may be nil.
func (d definitions) next(last *version, index uint64, c kv.Catalog) (*version, definitions) {
	now, ok := definitionsOf(c)
	if !ok {
		return &version{index: index}, nil
	}
	if last == nil || last.all == nil {
		last = &version{all: viewproto.Empty, members: &members{}} // without members, no rule hides an item
		d = nil
	}
	var changes []sorted.Entry[*viewproto.Item]
	for alias, text := range now {
		if was, known := d[alias]; known && bytes.Equal(was, text) {
			continue
		}
		item := viewproto.NewDefinition(alias, prepared.Published(kv.Object{JSON: text}))
		changes = append(changes, sorted.Entry[*viewproto.Item]{Key: alias, Value: item})
	}
	for alias := range d {
		if _, remains := now[alias]; !remains {
			changes = append(changes, sorted.Entry[*viewproto.Item]{Key: alias})
		}
	}
	all := last.all.Next(last.all.Items.With(changes))
	if all.Bytes > maxDefinitionBytes {
		return &version{index: index}, nil
	}
	return &version{index: index, all: all, members: last.members}, now
}

// maxDefinitionBytes limits the topic, because a client node receives all definitions, however few it uses.
const maxDefinitionBytes = 4 << 20
