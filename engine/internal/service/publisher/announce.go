// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"context"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// followCatalog announces the topics whose rows have changed, until ctx is done. An index that advances without its rows reaches a
// client node with its next update.
func (p *Publisher) followCatalog(ctx context.Context) {
	var announced kv.Position
	for ctx.Err() == nil {
		c := p.catalog()
		for _, t := range p.changedTopics(c, announced) {
			p.announce(t, t.at(c))
		}
		announced = c.Position()
		_, _ = p.cfg.Replica.State().Wait(ctx, catalogQuery, c.Index(catalogQuery)) // it fails only if ctx is done
	}
}

// changedTopics returns the topics that may have changed since a position.
func (p *Publisher) changedTopics(c kv.Catalog, since kv.Position) (topics []*topic) {
	services, nodes, known := c.NamesChangedSince(since)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !known {
		return slices.Collect(maps.Values(p.mu.topics))
	}
	add := func(kind viewproto.Kind, names []string) {
		for _, name := range names {
			if t := p.mu.topics[viewproto.Topic{Kind: kind, Name: name}]; t != nil {
				topics = append(topics, t)
			}
		}
	}
	add(viewproto.Service, services)
	add(viewproto.Node, nodes)
	add(viewproto.Queries, []string{""}) // its index shows whether it has changed
	return topics
}

// announce wakes the sessions of a topic, once for each version.
func (p *Publisher) announce(t *topic, v *version) {
	if t.announced.Swap(v) == v {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range t.sessions {
		s.wakeUp()
	}
}
