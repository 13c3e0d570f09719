// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// transactions replaces all keys of a directory in each transaction. Every read, stale or not, must find the keys of
// exactly one transaction.
type transactions struct {
	e         *epoch
	partition string
	dir       string
	writes    records[setWrite] // by the value that all keys of the transaction have
	reads     records[txnRead]
}

type txnRead struct {
	op
	pairs []api.KVPair
}

const keysPerTxn = 3

func newTransactions(e *epoch) *transactions {
	return &transactions{e: e, partition: e.anyPartition(), dir: e.prefix + "txn/"}
}

func (w *transactions) run() {
	if !w.e.awaitNode() {
		return
	}
	w.e.spawn(w.client)
	w.e.spawn(w.client)
	if w.e.fillsGraveyard {
		w.fillGraveyard()
	}
}

func (w *transactions) client() {
	e := w.e
	for session := ""; e.think(10); w.probe(e.anyNode()) {
		if session == "" {
			session, _ = e.createSession(e.anyNode(), api.SessionOptions{Partition: w.partition})
			continue
		}
		id, mustAbort := e.unique(), e.oneIn(5)
		var aborted *api.TxnError
		o := e.send("transaction", e.anyNode(), func(ctx context.Context, c *api.Client) error {
			_, err := c.Txn(ctx, w.operations(id, session, mustAbort), w.partition)
			if errors.As(err, &aborted) {
				return nil
			}
			return err
		})
		switch {
		case o.err != nil:
		case aborted == nil && mustAbort:
			e.fail("a transaction committed despite a failed check", o)
		case aborted != nil && !mustAbort && !e.restores:
			e.fail("a valid transaction was aborted", fmt.Sprint(o, aborted))
		case aborted != nil && !mustAbort:
			session = "" // a restore has removed it
		}
		if mustAbort || o.err == nil && aborted != nil {
			o.outcome = rejected
		}
		w.writes.add(setWrite{o, id})
	}
}

func (w *transactions) operations(id, session string, abort bool) []api.TxnOp {
	key, value := w.dir+id, []byte(id)
	ops := []api.TxnOp{
		{Verb: api.VerbDeleteTree, Key: w.dir},
		{Verb: api.VerbSet, Key: key + "/set", Value: value},
		{Verb: api.VerbSet, Key: key + "/deleted", Value: value},
		{Verb: api.VerbLock, Key: key + "/lock", Value: value, Session: session},
		{Verb: api.VerbCheckSession, Key: key + "/lock", Session: session},
		{Verb: api.VerbDelete, Key: key + "/deleted"},
		{Verb: api.VerbCAS, Key: key + "/cas", Value: value},
	}
	if abort {
		ops = append(ops, api.TxnOp{Verb: api.VerbCheckNotExists, Key: key + "/set"})
	}
	return ops
}

func (w *transactions) probe(to *target) {
	var r txnRead
	r.op = w.e.send("list", to, func(ctx context.Context, c *api.Client) (err error) {
		if w.e.registered.Load() && w.e.oneIn(3) {
			r.pairs, err = c.Txn(ctx, []api.TxnOp{{Verb: api.VerbGetTree, Key: w.dir}}, w.partition)
		} else {
			r.pairs, _, err = c.List(ctx, w.dir, api.Read{Consistency: w.e.anyConsistency(), Partition: w.partition})
		}
		return err
	})
	if r.err == nil {
		w.reads.add(r)
	}
}

func (w *transactions) check() error {
	writes := map[string]op{}
	for _, t := range w.writes.all() {
		writes[t.name] = t.op
	}
	for _, r := range w.reads.all() {
		if len(r.pairs) == 0 {
			continue
		}
		id, index := string(r.pairs[0].Value), r.pairs[0].ModifyIndex
		mixed := slices.ContainsFunc(r.pairs, func(p api.KVPair) bool { return string(p.Value) != id || p.ModifyIndex != index })
		if mixed || len(r.pairs) != keysPerTxn {
			return fmt.Errorf("a transaction is not atomic: the read %v returned %+v", r.op, r.pairs)
		}
		if t, ok := writes[id]; !ok || !t.mayAffect(r.op) {
			return fmt.Errorf("transaction %s was not committed %v, but is visible %v", id, t, r.op)
		}
	}
	return nil
}

// graveyardSize is the number of tombstones at which the state machine starts to evict them.
const graveyardSize = 65536

// fillGraveyard creates and deletes keys until every further deletion evicts a tombstone.
func (w *transactions) fillGraveyard() {
	const clients, perTxn = 16, api.MaxTxnOps / 2
	e, deleted := w.e, &w.e.bulkDeletes
	for range clients {
		e.spawn(func() {
			for deleted.Load() < graveyardSize && e.think(0.1) {
				var ops []api.TxnOp
				dir := e.prefix + e.unique()
				for i := range perTxn {
					key := dir + strconv.Itoa(i)
					ops = append(ops, api.TxnOp{Verb: api.VerbSet, Key: key}, api.TxnOp{Verb: api.VerbDelete, Key: key})
				}
				o := e.send("bulk delete", e.anyNode(), func(ctx context.Context, c *api.Client) error {
					_, err := c.Txn(ctx, ops, w.partition)
					return err
				})
				if o.err != nil {
					e.think(5)
				} else if deleted.Add(perTxn) == graveyardSize {
					e.cfg.Count("full graveyards")
				}
			}
		})
	}
}
