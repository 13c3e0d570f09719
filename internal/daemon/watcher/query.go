// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package watcher follows keys, services, nodes, checks and events with blocking queries, for `holdfast watch` and for
// the watches of an engine's configuration, whose handlers it runs. A slow handler can miss intermediate values, but
// never the latest. The package writes no files.
package watcher

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Types are Consul's types of watches, with their parameters.
var Types = map[string][]string{
	"key":       {"key"},
	"keyprefix": {"prefix"},
	"services":  {"filter"},
	"service":   {"service", "tag", "passingonly", "filter"},
	"nodes":     {"filter"},
	"checks":    {"service", "state", "filter"},
	"event":     {"name"},
}

// A Query selects what is watched. The tags are the keys of a configuration file.
type Query struct {
	Type        string   `mapstructure:"type"`
	Key         string   `mapstructure:"key"`
	Prefix      string   `mapstructure:"prefix"`
	Service     string   `mapstructure:"service"`
	Tags        []string `mapstructure:"tag"`
	PassingOnly bool     `mapstructure:"passingonly"`
	State       string   `mapstructure:"state"`
	Name        string   `mapstructure:"name"`
	Filter      string   `mapstructure:"filter"`
	Stale       bool     `mapstructure:"stale"`
	Partition   string   `mapstructure:"partition"`
}

// A Change is the current result of a query, as one line of JSON.
type Change struct {
	JSON  []byte
	Index uint64
}

const (
	// wait is how long a query blocks. A node that has not responded after wait plus slack is considered hung.
	wait, slack = 5 * time.Minute, 30 * time.Second
	// retryAfter is the pause after a failed query.
	retryAfter = time.Second
)

// Follow sends the current result, and then each change, until ctx is done. It returns an error if the first query fails.
// Later queries are retried, and the first error of each outage is passed to the function failed.
func (q *Query) Follow(ctx context.Context, c *api.Client, changes chan<- Change, failed func(error)) error {
	f := follower{Query: q, client: c}
	var last []byte
	var index uint64
	reported := false
	for {
		now, idle, err := f.poll(ctx, index)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && last == nil:
			return err
		case err != nil:
			if !reported {
				failed(err)
			}
			reported, index = true, 0
			retry.Sleep(ctx, retryAfter)
			continue
		}
		if reported = false; now.Index < index {
			index = 0 // the cluster was restored, or the index is that of an event
		} else {
			index = now.Index
		}
		if bytes.Equal(now.JSON, last) || last != nil && idle {
			continue
		}
		select {
		case changes <- now:
			last = now.JSON
		case <-ctx.Done():
		}
	}
}

type follower struct {
	*Query
	client *api.Client
	seen   []string // the IDs of recent events
}

// poll returns the current result, after waiting for a change if index is set. idle means that there is no new event.
func (f *follower) poll(ctx context.Context, index uint64) (_ Change, idle bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, wait+slack)
	defer cancel()
	c, read := f.client, api.Read{Partition: f.Partition, Index: index, Wait: wait, Only: &api.Choice{Tags: f.Tags, Filter: f.Filter}}
	if f.Stale {
		read.Consistency = api.Stale
	}
	var found any // nil if no key exists
	var m api.Meta
	switch f.Type {
	case "key":
		var p api.KVPair
		if p, m, err = c.Get(ctx, f.Key, read); err == nil {
			found = p
		} else if errors.Is(err, api.ErrNotFound) {
			err = nil
		}
	case "keyprefix":
		var all []api.KVPair
		if all, m, err = c.List(ctx, f.Prefix, read); len(all) > 0 {
			found = all
		}
	case "services":
		found, m, err = c.ServiceNames(ctx, read)
	case "service":
		found, m, err = c.Service(ctx, f.Service, f.PassingOnly, read)
	case "nodes":
		found, m, err = c.Nodes(ctx, read)
	case "checks":
		if f.Service != "" {
			found, m, err = c.ServiceChecks(ctx, f.Service, read)
		} else {
			found, m, err = c.ChecksIn(ctx, cmp.Or(f.State, api.HealthAny), read)
		}
	case "event":
		var all []api.Event
		all, m, err = c.Events(ctx, f.Name, read)
		all = f.unseen(all)
		found, idle = all, len(all) == 0
	}
	if err != nil {
		return Change{}, false, err
	}
	b, err := json.Marshal(found)
	return Change{append(b, '\n'), m.Index}, idle, err
}

// unseen returns the events that have not been reported yet. A node that has restarted, or a different node, may return old
// events again.
func (f *follower) unseen(all []api.Event) []api.Event {
	const kept = 1024 // several times what a node keeps
	fresh := slices.DeleteFunc(all, func(e api.Event) bool { return slices.Contains(f.seen, e.ID) })
	for i := range fresh {
		f.seen = append(f.seen, fresh[i].ID)
	}
	f.seen = f.seen[max(0, len(f.seen)-kept):]
	return fresh
}
