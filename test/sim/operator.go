// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// With Begin, these methods implement judge.Cluster.

func (w *world) Resolve(name, partition string) schedule.Names {
	switch name {
	case schedule.Leader:
		return schedule.Names{cmp.Or(w.leader(partition), w.members()[0]).name}
	case schedule.Servers:
		return namesOf(w.members())
	}
	return namesOf(w.nodes())
}

func (w *world) Servers() (all []judge.Server) {
	for _, s := range w.members() {
		all = append(all, judge.Server{Name: s.name, Dirs: s.dirs()})
	}
	return all
}

func (w *world) Observe() (all []health.Node) {
	for _, s := range w.members() {
		all = append(all, s.observe())
	}
	return all
}

func (s *machine) observe() health.Node {
	if s.abandoned.Load() || s.removed.Load() { // the operator has given it up
		return health.Node{Name: s.name, Engine: health.Stopped}
	}
	if n := s.running(); n != nil {
		return health.Node{Name: s.name, Engine: health.Running, Report: new(n.Stores())}
	}
	if exit := s.lastExit.Load(); exit != nil && !errors.Is(*exit, node.ErrCopy) { // that names a store, and blames no disk
		return health.Node{Name: s.name, Engine: health.Exited, Reason: (*exit).Error()}
	}
	return health.Node{Name: s.name, Engine: health.Stopped}
}

func (w *world) Tidy() { w.load.Load().DeregisterUnpermitted() }

func (w *world) Put(ctx context.Context, name, partition, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, judge.RequestTime)
	defer cancel()
	return w.byName[name].api.Put(ctx, key, []byte(value), api.Write{Partition: partition})
}

func (w *world) List(ctx context.Context, name, partition, prefix string) (map[string]string, error) {
	n := w.byName[name].running()
	if n == nil {
		return nil, errors.New("the engine is not running")
	}
	if err := n.Ready(); err != nil { // it would forward the read
		return nil, err
	}
	answer, _, err := n.Read(ctx, partition, kv.Query{Kind: kv.QueryList, Key: prefix}, node.Stale)
	values := map[string]string{}
	for _, e := range answer.Entries {
		values[e.Key] = string(e.Value)
	}
	return values, err
}
