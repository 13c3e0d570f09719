// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	// requestTimeout bounds one request; the engine itself retries within it.
	requestTimeout = 30 * time.Second
	// maxAttempts limits how often a change starts again because the former resources are deleting its keys.
	maxAttempts = 100
)

// Result is the outcome of a change, also of one that has failed.
type Result struct {
	// Versions are those of the wanted keys after a success.
	Versions map[string]uint64
	// Reached means that the keys could be read.
	Reached bool
	// Created means that the scope was empty, and may have keys now.
	Created bool
}

// Apply makes a change, and adds its warnings to ds. A change of several keys is atomic if it fits into one transaction.
func Apply(ctx context.Context, e *env.Env, c Change, ds *diag.Diagnostics) (Result, error) {
	a := applier{Change: c, env: e, clusterID: e.ClusterOf(ctx, c.Target), taken: map[string]bool{},
		recreated: map[string]bool{}, written: map[string]api.TxnOp{}}
	a.Had = maps.Clone(c.Had)
	a.forgetTaken()
	if c.Want == nil && len(a.Had) == 0 {
		return Result{}, nil
	}
	if c.Want == nil {
		e.Adopted.Vacate(c.object("", c.Name), env.Vacancy{ID: c.Name}) // see checkName
	}
	var err error
	a.client, err = c.Connect(ctx, e)
	if err == nil {
		err = a.run(ctx, ds)
	}
	if err != nil && !errors.Is(err, ErrConflict) {
		err = e.Explain(c.Target, err)
	}
	return a.result, err
}

// applier is one call of Apply.
type applier struct {
	Change
	env       *env.Env
	client    *api.Client
	clusterID string
	taken     map[string]bool      // keys that this call has added to the adoptions
	recreated map[string]bool      // keys that it has created again
	written   map[string]api.TxnOp // what it has written, or may have
	wasEmpty  bool
	result    Result
}

// forgetTaken keeps the change from deleting keys that other resources have taken in this apply.
func (a *applier) forgetTaken() {
	maps.DeleteFunc(a.Had, func(key string, _ Held) bool {
		_, wanted := a.Want[key]
		return !wanted && a.env.Adopted.Has(a.object(a.clusterID, key))
	})
}

// run reads the keys, decides and writes. After a failed check-and-set it starts again, because the cause may be the
// other half of a move. After a lost response it only checks whether anything remains to be done.
func (a *applier) run(ctx context.Context, ds *diag.Diagnostics) error {
	var last steps
	var failed, uncertain error
	for range maxAttempts {
		current, next, err := a.prepare(ctx)
		if err != nil {
			return cmp.Or(uncertain, err)
		}
		if len(next.marks)+len(next.ops) == 0 {
			a.warn(next, ds)
			return a.confirm(current)
		}
		if uncertain != nil || reflect.DeepEqual(next, last) {
			break
		}
		last = next
		failed = a.send(ctx, next)
		_, rolledBack := errors.AsType[*api.TxnError](failed)
		switch {
		case failed == nil:
			a.warn(next, ds)
			return a.readBack(ctx)
		case isUncertain(failed):
			uncertain = failed
		case !rolledBack && !errors.Is(failed, ErrConflict):
			return failed
		}
	}
	return failed
}

// prepare returns the current keys and the steps that remain, and takes the new keys from their former resources.
func (a *applier) prepare(ctx context.Context) ([]api.KVPair, steps, error) {
	current, err := a.read(ctx, a.client)
	if err != nil {
		return nil, steps{}, err
	}
	if refused := a.checkName(a.env, current); refused != nil && a.Had == nil {
		return nil, steps{}, refused
	}
	if !a.result.Reached {
		a.result.Reached, a.wasEmpty = true, len(current) == 0
	}
	a.forgetTaken()
	remaining := a.Change
	remaining.Had, remaining.Want = maps.Clone(a.Had), maps.Clone(a.Want)
	for _, pair := range current {
		if a.wrote(pair) {
			delete(remaining.Had, pair.Key)
			remaining.Want[pair.Key] = Value{Keep: true}
		}
	}
	next, err := remaining.decideIn(ctx, a.client, current)
	if err != nil {
		return nil, steps{}, err
	}
	next.claims = slices.DeleteFunc(next.claims, func(pair api.KVPair) bool { return a.recreated[pair.Key] })
	if a.env.Adopted.StateLost(a.clusterID) { // no former resource needs to notice the adoption
		next.claims, next.marks = nil, nil
	}
	return current, next, a.take()
}

// wrote reports whether a key has the version that this call has written.
func (a *applier) wrote(pair api.KVPair) bool {
	op, ok := a.written[pair.Key]
	return ok && op.Index != pair.ModifyIndex && Value{Data: op.Value, Flags: &op.Flags}.equals(pair)
}

// decideIn is decide. It asks for the cluster's restore only if that can make a difference.
func (c Change) decideIn(ctx context.Context, client *api.Client, current []api.KVPair) (steps, error) {
	s, err := c.decide(current, nil)
	if err == nil || c.Want == nil {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	restored, err := env.Restored(ctx, client)
	if err != nil {
		return steps{}, err
	}
	return c.decide(current, restored)
}

// take records the keys that the resource newly declares. It precedes their writes, so that their former resources stop
// deleting them. If a write then fails, the key stays, and the next apply adopts it.
func (a *applier) take() error {
	for _, key := range slices.Sorted(maps.Keys(a.Want)) {
		had, known := a.Had[key]
		if a.taken[key] || a.Want[key].Keep || known && !had.Undeclared {
			continue
		}
		if !a.env.Adopted.Add(a.object(a.clusterID, key)) {
			return a.shared(key)
		}
		a.taken[key] = true
	}
	return nil
}

// send sends the steps. Transactions neither hold the largest value of a holdfast_kv, nor give an unchanged key a new version.
func (a *applier) send(ctx context.Context, s steps) error {
	versions, err := a.recreate(ctx, s.claims)
	if err != nil {
		return err
	}
	s.marks, s.ops = versions.expected(s.marks), versions.expected(s.ops)
	var conflict error
	for _, op := range s.marks {
		err := a.sendOne(ctx, op)
		if err != nil && !errors.Is(err, ErrConflict) {
			return err
		}
		conflict = cmp.Or(conflict, err)
	}
	if conflict != nil || len(s.ops) == 0 {
		return conflict
	}
	if !a.Prefix {
		return a.sendOne(ctx, s.ops[0])
	}
	for _, txn := range transactions(s.ops) {
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		_, err := a.client.Txn(bounded, txn, a.Partition)
		cancel()
		a.record(err, txn...)
		if err != nil {
			return err
		}
	}
	return nil
}

// newVersions are those of keys that were created again.
type newVersions map[string]uint64

// expected returns a copy of operations that expects the new versions.
func (v newVersions) expected(ops []api.TxnOp) []api.TxnOp {
	ops = slices.Clone(ops)
	for i, op := range ops {
		ops[i].Index = cmp.Or(v[op.Key], op.Index)
	}
	return ops
}

// recreate creates keys again. Their new versions count as those that the plan has shown, because they have the same data.
func (a *applier) recreate(ctx context.Context, pairs []api.KVPair) (newVersions, error) {
	versions := newVersions{}
	for _, pair := range pairs {
		txn := recreation(pair)
		if txn == nil {
			continue
		}
		a.client.AuthorizeAll() // a node denies a transaction with 409, which the client does not repeat with a token
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		results, err := a.client.Txn(bounded, txn, a.Partition)
		cancel()
		if err != nil {
			return nil, err
		}
		a.recreated[pair.Key] = true
		for _, result := range results { // the last one is that of the write
			versions[pair.Key] = result.ModifyIndex
		}
		if had := a.Had[pair.Key]; had.Index != 0 && had.Index == pair.ModifyIndex {
			had.Index = versions[pair.Key]
			a.Had[pair.Key] = had
		}
	}
	return versions, nil
}

func (a *applier) sendOne(ctx context.Context, op api.TxnOp) (err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var ok bool
	how := api.Write{Flags: op.Flags, Partition: a.Partition}
	if op.Verb == api.VerbDeleteCAS {
		ok, err = a.client.DeleteCAS(ctx, op.Key, op.Index, how)
	} else {
		ok, err = a.client.CAS(ctx, op.Key, op.Value, op.Index, how)
	}
	if err == nil && !ok {
		err = a.conflict(op.Key)
	}
	a.record(err, op)
	return err
}

// record notes the writes of a request, unless its error proves that it had no effect.
func (a *applier) record(err error, ops ...api.TxnOp) {
	if err != nil && !isUncertain(err) {
		return
	}
	a.result.Created = a.wasEmpty
	for _, op := range ops {
		if op.Verb == api.VerbCAS {
			a.written[op.Key] = op
		}
	}
}

// isUncertain reports whether a failed write may have taken effect.
func isUncertain(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return errors.Is(err, api.ErrOutcomeUnknown) || ok && e.Status >= http.StatusInternalServerError
}

// readBack finds the new versions, which the write of a single key does not return.
func (a *applier) readBack(ctx context.Context) error {
	if len(a.Want) == 0 {
		return nil
	}
	current, err := a.Read(ctx, a.client)
	if err != nil {
		return fmt.Errorf("it was written, but could not be read back: %w", err)
	}
	return a.confirm(current)
}

// confirm records the versions of the keys that are as the change has left them. A prefix shows the others in its next plan.
func (a *applier) confirm(current []api.KVPair) error {
	a.result.Versions = map[string]uint64{}
	for _, pair := range current {
		want, wanted := a.Want[pair.Key]
		kept := want.Keep && a.Had[pair.Key].Index == pair.ModifyIndex
		if wanted && (kept || want.equals(pair) || a.wrote(pair)) {
			a.result.Versions[pair.Key] = pair.ModifyIndex
		}
	}
	if !a.Prefix && len(a.result.Versions) < len(a.Want) {
		return fmt.Errorf("it was written, but another client changed it immediately: %w", ErrConflict)
	}
	return nil
}

func (a *applier) warn(s steps, ds *diag.Diagnostics) {
	if len(s.overwritten) > 0 {
		ds.Append(diags.Warning(problem.Error{Field: a.field(), What: "A restored key was overwritten",
			Why: some(s.overwritten) + " had another value in the snapshot, and now has the configured one"}))
	}
	if len(s.spared) > 0 {
		ds.Append(diags.Warning(problem.Error{What: "A locked key was not deleted",
			Why:  some(s.spared) + " belongs to a lock, which a second client could acquire after the deletion",
			Next: "The resource no longer manages it. If it remains after the lock is released, delete it with holdfast kv delete."}))
	}
	if len(s.relinquished) > 0 {
		ds.Append(diags.Warning(problem.Error{What: "A key was left to its new owner",
			Why:  some(s.relinquished) + " was written again by another client, as a resource does that adopts it, so it was not deleted",
			Next: "If no other resource manages it, delete it with holdfast kv delete."}))
	}
}

// some names the first of several keys.
func some(keys []string) string {
	if len(keys) == 1 {
		return fmt.Sprintf("%q", keys[0])
	}
	return fmt.Sprintf("%q, like %d more,", keys[0], len(keys)-1)
}

// Destroy deletes the keys of a resource, and adds the diagnostics to ds.
func Destroy(ctx context.Context, e *env.Env, s Scope, had map[string]Held, ceded Ceded, ds *diag.Diagnostics) {
	result, err := Apply(ctx, e, Change{Scope: s, Had: had, Ceded: ceded}, ds)
	failed, skipped := "The key could not be deleted", "The key was not deleted"
	if s.Prefix {
		failed, skipped = "The keys could not be deleted", "The keys were not deleted"
	}
	switch {
	case err == nil, s.Target.Gone(err): // the keys were deleted with their cluster
	case errors.Is(err, ErrConflict):
		ds.Append(diags.Error(problem.From(failed, err, "")))
	case (!result.Reached || isUncertain(err)) && !env.Refused(err) && e.TargetUnprotected(ctx, s.Target):
		// A destroy deletes the cluster's keys first, and must not fail on them.
		ds.Append(diags.Warning(problem.Error{Field: s.field(), What: skipped, Why: fmt.Sprintf("%s: %v", s.Name, err),
			Next: "The resource was removed from the state, because the cluster is not protected from deletion. If the cluster is not destroyed now, the data still exists when it runs again."}))
	default:
		p := problem.From(failed, err, "")
		p.Next = strings.TrimSpace(p.Next + " To stop managing the resource, remove it from the state: terraform state rm.")
		ds.Append(diags.Error(p))
	}
}

// transactions divides operations into as few transactions as their order allows.
func transactions(ops []api.TxnOp) (all [][]api.TxnOp) {
	const framing = len(`[{"KV":}]`)
	size := 0
	for _, op := range ops {
		encoded, _ := json.Marshal(op) // strings and numbers only
		added := len(encoded) + framing
		if len(all) == 0 || len(all[len(all)-1]) == api.MaxTxnOps || size+added > api.MaxTxnBytes {
			all = append(all, nil)
			size = 0
		}
		all[len(all)-1] = append(all[len(all)-1], op)
		size += added
	}
	return all
}
