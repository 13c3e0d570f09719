// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A write to something that does not exist needs no permission, so it must not reach the log: any client could fill the log
// otherwise. Such a write is executed as a consistent read instead, which gives the result that the log would have given at
// that moment. This server's own state may lag. It only selects the path, and never decides the result.

// immediately returns a context for a stale read that must not wait for this server to catch up.
func immediately(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return ctx
}

// endSession authorizes and applies kv.OpEndSession, unless the session does not exist.
func (g *Guard) endSession(ctx context.Context, id *acl.Identity, partition string, cmd kv.Command) (kv.Result, error) {
	exists, err := g.maySession(immediately(ctx), id, partition, cmd.Key, contract.Stale) // a session never changes its node
	if !exists || err != nil {
		exists, err = g.maySession(ctx, id, partition, cmd.Key, contract.Consistent)
	}
	if !exists || err != nil {
		return kv.Result{OK: err == nil}, err
	}
	return g.apply(ctx, partition, cmd)
}

// needsLog reports whether a transaction must enter the log even if it changes nothing. Only the log knows the result of an
// earlier attempt. During a migration, nodes register their services, but the leader refuses to evaluate transactions.
func (g *Guard) needsLog(ctx context.Context) bool {
	return relay.Retried(ctx) || g.migrating()
}

// evaluate returns the result of a transaction that is inert and pinned (kv.Catalog.Inert), in the leader's state.
func (g *Guard) evaluate(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	a, _, err := g.backend.Read(ctx, partition, kv.Query{Kind: kv.QueryCatalogTxn, Key: string(cmd.Value)}, contract.Consistent)
	if err != nil || len(a.Entries) == 0 {
		return kv.Result{}, err
	}
	return kv.Result{OK: a.Found, Message: string(a.Entries[0].Value)}, nil
}

// withoutLog returns the result of an authorized command, if it can confirm that the command changes nothing.
func (g *Guard) withoutLog(ctx context.Context, partition string, cmd *kv.Command) (res kv.Result, done bool, err error) {
	if (cmd.Op != kv.OpCatalog && cmd.Op != kv.OpObjects) || g.needsLog(ctx) {
		return res, false, nil
	}
	ops, err := kv.TxnOps(cmd.Value)
	if err != nil {
		return res, false, err
	}
	if cmd.Op == kv.OpObjects {
		return g.refuseUnknownSession(ctx, partition, ops)
	}
	state, _, unreadable := g.backend.Catalog(immediately(ctx), partition, contract.Stale)
	if unreadable == nil && state.Inert(ops) {
		res, err = g.evaluate(ctx, partition, kv.Command{Value: kv.AppendTxn(nil, state.Pin(ops))})
	}
	return res, res.OK, err // a failure may only mean that this server lags
}

// refuseUnknownSession returns the refusal of a prepared query whose session does not exist. A query without a name needs no
// permission besides the ID of its session.
func (g *Guard) refuseUnknownSession(ctx context.Context, partition string, ops []kv.TxnOp) (res kv.Result, refused bool, err error) {
	for i := range ops {
		about := ops[i].About()
		if about.Table != kv.VerbSetQuery || about.Session == "" {
			continue
		}
		if exists, err := g.maySession(ctx, nil, partition, about.Session, contract.Consistent); !exists || err != nil {
			result := kv.TxnResult{Errors: []kv.TxnError{{Op: i, What: kv.UnknownSession}}}
			return kv.Result{Message: string(kv.AppendTxnResult(nil, &result))}, true, err
		}
	}
	return res, false, nil
}
