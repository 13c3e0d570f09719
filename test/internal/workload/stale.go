// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// staleReads reads tables that never become empty. A stale read may be arbitrarily old, but a server that has had
// data must not respond from an empty state.
type staleReads struct {
	e     *epoch
	reads records[staleRead]
}

type staleRead struct {
	op
	table   string
	servers []string // the servers that may have served the read
	rows    int
}

func newStaleReads(e *epoch) *staleReads { return &staleReads{e: e} }

func (w *staleReads) run() {
	for w.e.awaitNode() {
		for _, to := range w.e.nodes() {
			w.e.spawn(func() { w.probe(to) })
		}
		if !w.e.think(50) {
			return
		}
	}
}

func (w *staleReads) probe(to *target) {
	if !w.e.registered.Load() {
		return
	}
	for _, partition := range w.e.cfg.Partitions {
		how := api.Read{Consistency: api.Stale, Partition: partition}
		w.read(to, "keys of "+partition, func(ctx context.Context, c *api.Client) (int, error) {
			keys, meta, err := c.Keys(ctx, "", "/", how)
			if meta.Index > 1 { // the keys may have been deleted
				return max(1, len(keys)), err
			}
			return len(keys), err
		})
		w.read(to, "nodes of "+partition, func(ctx context.Context, c *api.Client) (int, error) {
			nodes, _, err := c.Nodes(ctx, how)
			return len(nodes), err
		})
	}
}

func (w *staleReads) read(to *target, table string, count func(context.Context, *api.Client) (int, error)) {
	r := staleRead{table: table}
	r.op = w.e.send("stale list", to, func(ctx context.Context, c *api.Client) (err error) {
		r.rows, err = count(ctx, c)
		return err
	})
	for _, n := range w.e.cfg.Nodes() {
		if !n.Client && (to.Client || n.Name == to.Name) {
			r.servers = append(r.servers, n.Name)
		}
	}
	if r.err == nil && len(r.servers) > 0 {
		w.reads.add(r)
	}
}

func (w *staleReads) check() error {
	reads := w.reads.all()
	for _, r := range reads {
		mayBeEmpty := func(server string) bool {
			return !slices.ContainsFunc(reads, func(earlier staleRead) bool {
				return earlier.node == server && earlier.table == r.table && earlier.rows > 0 && earlier.precedes(r.op)
			})
		}
		if r.rows == 0 && !slices.ContainsFunc(r.servers, mayBeEmpty) {
			return fmt.Errorf("a stale read of the %s came from an empty state %v", r.table, r.op)
		}
	}
	return nil
}
