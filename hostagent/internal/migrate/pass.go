// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/migration"
)

// errOutdated ends a pass that was reading an old state when the cutover was requested.
var errOutdated = errors.New("the pass is outdated")

// pass compares source and target, and writes the differences if write is set. It returns how many it found. Once interrupt is
// closed, it may return errOutdated.
func (r *runner) pass(ctx context.Context, write bool, interrupt <-chan struct{}) (changes int, err error) {
	index, err := r.source.KeyIndex(ctx)
	if err != nil {
		return 0, err
	}
	var tables migration.Tables
	if r.Online || index == r.keyIndex {
		tables, err = r.source.Tables(ctx)
	} else {
		tables, changes, err = r.passKeys(ctx, index, write, interrupt)
	}
	if err != nil {
		return 0, err
	}
	plan, err := r.planObjects(ctx, tables.Objects)
	if err != nil {
		return 0, err
	}
	writes := &r.writes
	if !write {
		writes = &findings{}
		writes.addWrites(&r.lastKeys.findings)
	}
	writes.addWrites(&plan.findings)
	r.report.fill(writes, &r.lastKeys.findings, &plan.findings)
	r.report.NotCopied = slices.Concat([]string{}, NotCopied(&tables), r.from.Notes)
	r.report.Locks, r.report.SourceIndex = append([]Lock{}, r.lastKeys.locks...), r.source.Index()
	if err := r.refusal(); err != nil {
		return changes + plan.changes(), err
	}
	if !write {
		return changes + plan.changes(), r.quotaRefusal(r.lastKeys.growth + plan.growth)
	}
	for i := range plan.put {
		r.markCopied(&plan.put[i])
	}
	return changes + plan.changes(), writeObjects(ctx, r.target, r.run(), plan)
}

// passKeys is the part of a pass that is about keys. index is the source's KeyIndex before it.
func (r *runner) passKeys(ctx context.Context, index uint64, write bool, interrupt <-chan struct{}) (tables migration.Tables, changes int, err error) {
	r.passes++
	r.keyIndex = 0
	p := &keyPass{r: r, report: time.Now()}
	if write {
		p.out = newKeyWriter(ctx, r.target, r.run())
	}
	err = r.readKeys(ctx, index, interrupt, p.visit)
	if err == nil {
		tables, err = r.source.Tables(ctx)
	}
	if err == nil {
		err = p.finish(tables.Sessions)
	}
	if write {
		err = p.out.close(err)
		r.writes.addWrites(&p.findings)
	}
	if err != nil {
		return tables, 0, err
	}
	if r.lastKeys = p; write {
		r.keyIndex = index
	}
	c := p.count(migration.KindKey)
	return tables, c.Create + c.Update + c.Delete, nil
}

// readKeys reads the source's keys. It stops if they have changed since index when interrupt is closed.
func (r *runner) readKeys(ctx context.Context, index uint64, interrupt <-chan struct{}, fn func(*migration.Key) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-ctx.Done():
		case <-interrupt:
			if now, err := r.source.KeyIndex(ctx); err == nil && now != index {
				cancel(errOutdated)
			}
		}
	}()
	err := r.source.Keys(ctx, fn)
	cancel(nil)
	<-done
	if err != nil && errors.Is(context.Cause(ctx), errOutdated) {
		return errOutdated
	}
	return err
}

// planObjects compares the objects of the source with those that the target has now.
func (r *runner) planObjects(ctx context.Context, list []migration.Object) (*objectPlan, error) {
	tables, err := r.target.Tables(ctx)
	if err != nil {
		return nil, err
	}
	withACLs, now := r.from.ACL != migration.ACLOff, time.Now()
	source, target := portable(list, withACLs, now), portable(tables.Objects, withACLs, now)
	if r.to.Product == Consul {
		source.adoptIDs(target)
		target.markUnsupported(r.rules)
	}
	existing := target.byRef()
	var changed objects
	var at []int
	for i := range source {
		o := &source[i]
		old := existing[o.Folded()]
		if old != nil && r.Overwrite && o.Unsupported == "" && old.Digest() == o.Digest() {
			r.markCopied(old)
		}
		if o.Unsupported == "" && (old == nil || old.Digest() != o.Digest()) {
			changed, at = append(changed, *o), append(at, i)
		}
	}
	reasons, err := r.target.Check(ctx, changed)
	if err != nil {
		return nil, err
	}
	for i, why := range reasons {
		source[at[i]].Unsupported = why
	}
	source.markUnsupported(r.rules)
	r.occupied = r.occupied || slices.ContainsFunc(target, func(o migration.Object) bool { return !o.Kind.IsACL() && !r.isCopied(&o) })
	return planObjects(source, target, consent{overwrite: r.Overwrite, prune: r.Prune, copied: r.isCopied, needed: target.needed(r.to.TokenHash)}), nil
}

// markCopied records that an object follows the source. Its alias stands in for an ID that the target chooses.
func (r *runner) markCopied(o *migration.Object) {
	r.copied[o.Folded()] = true
	if alias, ok := aliasOf(o); ok && r.to.Product == Consul {
		r.copied[alias] = true
	}
}

func (r *runner) isCopied(o *migration.Object) bool {
	alias, _ := aliasOf(o)
	return r.copied[o.Folded()] || r.copied[alias] || r.pending != nil && o.ModifyIndex > r.pending.ObjectIndex
}
