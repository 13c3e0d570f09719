// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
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
	var tables migrateproto.Tables
	if r.Online || index == r.keyIndex {
		tables, err = r.source.Tables(ctx)
	} else {
		tables, changes, err = r.passKeys(ctx, index, write, interrupt)
	}
	if err != nil {
		return 0, err
	}
	plan, err := r.planObjects(ctx, &tables)
	if err != nil {
		return 0, err
	}
	writes := &r.writes
	if !write {
		writes = &findings{}
		writes.addWrites(&r.lastKeys.findings)
		writes.addWrites(&plan.findings)
		for _, item := range plan.deferred {
			writes.remove(item)
		}
	}
	r.describe(writes, plan, &tables)
	if err := r.refusal(); err != nil {
		return changes + plan.changes(), err
	}
	if !write {
		return changes + plan.changes(), r.quotaRefusal(r.lastKeys.growth+plan.growth, r.lastKeys.prefixGrowth)
	}
	writes.addWrites(&plan.findings)
	r.describe(writes, plan, &tables)
	for i := range plan.put {
		r.mark(r.copied, &plan.put[i])
		r.mark(r.written, &plan.put[i])
	}
	return changes + plan.changes(), writeObjects(ctx, r.writer(), r.run(), plan)
}

// describe updates the report with the latest comparison.
func (r *runner) describe(writes *findings, plan *objectPlan, source *migrateproto.Tables) {
	r.report.fill(writes, &findings{wider: widerSettings(&r.from, &r.to)}, &r.lastKeys.findings, &plan.findings)
	r.tables = *source
	left, locks := source, r.lastKeys.locks
	if r.moving { // sessions, locks and the services of agents move too
		left, locks = &migrateproto.Tables{Objects: source.Objects}, nil
	}
	if r.moving && r.to.Product == Holdfast {
		r.report.Moved = moved(source, len(r.lastKeys.locks))
	}
	r.report.NotCopied = slices.Concat([]string{}, NotCopied(left), r.from.Notes, autopilotNote(&r.from, &r.to))
	r.report.Warnings = append(warnings(&r.from, &r.to), slices.Concat(plan.warnings, r.remarks)...)
	r.report.Locks, r.report.SourceIndex = append([]Lock{}, locks...), r.source.Index()
}

// passKeys compares the keys, and writes the differences if write is set. index is the source's KeyIndex at the start of
// the pass.
func (r *runner) passKeys(ctx context.Context, index uint64, write bool, interrupt <-chan struct{}) (tables migrateproto.Tables, changes int, err error) {
	r.passes++
	r.keyIndex = 0
	p := &keyPass{r: r, report: time.Now(), prefixGrowth: map[string]int64{}}
	if write {
		p.out = newKeyWriter(ctx, r.writer(), r.run())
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
	c := p.count(migrateproto.KindKey)
	return tables, c.Create + c.Update + c.Delete, nil
}

// readKeys reads the source's keys. When interrupt is closed, it checks whether they have changed since index, and returns
// errOutdated if so.
func (r *runner) readKeys(ctx context.Context, index uint64, interrupt <-chan struct{}, fn func(*migrateproto.Key) error) error {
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
func (r *runner) planObjects(ctx context.Context, from *migrateproto.Tables) (*objectPlan, error) {
	to, err := r.target.Tables(ctx)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	source, target := portable(from.Objects, r.withACLs(), now), portable(to.Objects, r.withACLs(), now)
	if r.to.Product == Consul {
		source.adoptIDs(target)
	}
	source, translated := translate(source, target, r.from.Product, r.to.Product, now)
	remarks := slices.Concat(r.secretWarnings(source), ignoredRules(source), translated)
	if !r.to.storesSecrets() {
		source.dropSecrets()
	}
	if err := source.screen(ctx, target, r.target.Check); err != nil {
		return nil, err
	}
	source.markRevoked(to.Withdrawals.Revocations)
	c := &consent{
		overwrite: r.Overwrite, prune: r.Prune, back: r.to.Product == Consul || r.history.receipt != nil, history: r.history,
		secrets: r.to.Product == Holdfast && r.to.storesSecrets(),
		copied:  r.isCopied, created: r.isCreated, newer: r.isNewer, needed: target.needed(r.to.TokenHash),
	}
	if err := r.screenTarget(ctx, source, target); err != nil {
		return nil, err
	}
	existing := target.byRef()
	for i := range source {
		if old := existing[source[i].Folded()]; r.Overwrite && source[i].Unsupported == "" && equal(&source[i], old) {
			r.mark(r.copied, old)
		}
	}
	r.occupied = r.occupied || slices.ContainsFunc(target, func(o migrateproto.Object) bool { return !o.Kind.IsACL() && !r.isCopied(&o) })
	plan := decide(source, target, to.Sessions, c)
	plan.warnings = remarks
	if r.newer != nil {
		r.rememberTokens(target, plan)
	}
	if r.to.Product == Holdfast {
		plan.withdrawals = missingWithdrawals(from.Withdrawals, to.Withdrawals, r.occupied || r.Online)
	}
	plan.skipped, plan.wider = leftBehind(source, from.Agents), widerObjects(&r.from, &r.to, source, target, c)
	return plan, nil
}

// screenTarget marks the target's objects that the source cannot store, so that Prune and Overwrite do not destroy them.
func (r *runner) screenTarget(ctx context.Context, source, target objects) error {
	if !r.Prune && !r.Overwrite {
		return nil
	}
	return target.screen(ctx, source, r.source.Unstorable)
}

// withACLs reports whether ACL objects are part of the migration. Consul accepts none while its ACLs are disabled.
func (r *runner) withACLs() bool {
	return r.from.ACL != migrateproto.ACLOff && (r.to.Product != Consul || r.to.ACL != migrateproto.ACLOff)
}

// mark adds an object to a set. Consul chooses some IDs itself, so for Consul the object's alias is added too.
func (r *runner) mark(set map[migrateproto.Ref]bool, o *migrateproto.Object) {
	set[o.Folded()] = true
	if alias, ok := aliasOf(o); ok && r.to.Product == Consul {
		set[alias] = true
	}
}

func (r *runner) isCopied(o *migrateproto.Object) bool {
	alias, _ := aliasOf(o)
	return r.copied[o.Folded()] || r.copied[alias] || r.pending != nil && o.ModifyIndex > r.pending.ObjectIndex
}

func (r *runner) isCreated(o *migrateproto.Object) bool {
	return r.pending != nil && o.CreateIndex > r.pending.ObjectIndex
}
