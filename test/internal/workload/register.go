// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// registers runs concurrent single-key operations on a few keys.
type registers struct {
	e   *epoch
	ops records[registerOp]
	mu  struct {
		sync.Mutex
		slots [registerSlots]slot
	}
}

// A key is replaced after maxOps operations or maxUnknown unknown outcomes, which bounds the linearizability search.
const (
	registerClients = 4
	registerSlots   = 2
	maxOps          = 300
	maxUnknown      = 5
)

type slot struct{ generation, ops, unknown int }

// registerClient sends one request at a time.
type registerClient struct {
	lastRead [registerSlots]api.KVPair
	sessions [registerSlots]string
}

func newRegisters(e *epoch) *registers { return &registers{e: e} }

func (w *registers) run() {
	for range registerClients {
		w.e.spawn(func() {
			for c := new(registerClient); w.e.think(1.5); {
				w.use(c, w.e.anyNode(), w.e.rnd.IntN(registerSlots), pick(w.e.rnd, read, read, read, read, read, read, put, put, remove,
					compareAndSet, compareAndSet, compareAndRemove, swap, swap, lock, lock, unlock))
			}
		})
	}
}

func (w *registers) probe(to *target) {
	w.use(new(registerClient), to, w.e.rnd.IntN(registerSlots), pick(w.e.rnd, read, swap))
}

func (w *registers) key(i int) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.mu.slots[i]
	if s.ops++; s.ops > maxOps || s.unknown > maxUnknown {
		*s = slot{generation: s.generation + 1}
	}
	return fmt.Sprintf("%sregister/%d/%d", w.e.prefix, i, s.generation)
}

func (w *registers) use(c *registerClient, to *target, i int, kind opKind) {
	e := w.e
	partition, last := e.cfg.Partitions[i%len(e.cfg.Partitions)], &c.lastRead[i]
	o := registerOp{key: w.key(i), kind: kind}
	if last.Key != o.key {
		*last = api.KVPair{}
	}
	if kind == compareAndRemove && last.Key == "" || (kind == swap || kind == lock || kind == unlock) && !e.registered.Load() {
		o.kind = compareAndSet
	}
	switch o.kind {
	case read:
		o.consistency = e.anyConsistency()
	case put, swap:
		o.value = e.unique()
	case compareAndSet:
		o.value, o.expect = e.unique(), string(last.Value)
	case compareAndRemove:
		o.expect = string(last.Value)
	case lock, unlock:
		if c.sessions[i] == "" {
			c.sessions[i], _ = e.createSession(to, api.SessionOptions{Partition: partition})
			return
		}
		o.value, o.session = e.unique(), c.sessions[i]
	}
	o.op = e.send(string(o.kind), to, func(ctx context.Context, c *api.Client) error { return o.do(ctx, c, partition, last) })
	if o.kind == read && o.err != nil {
		return
	}
	w.ops.add(o)
	if o.outcome == unknown {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.slots[i].unknown++
	}
}

// do sends the operation and stores its result. A read also stores the key in *last, whose index later check-and-set
// operations use.
func (o *registerOp) do(ctx context.Context, c *api.Client, partition string, last *api.KVPair) (err error) {
	how, value := api.Write{Partition: partition}, []byte(o.value)
	switch o.kind {
	case read:
		*last, _, err = c.Get(ctx, o.key, api.Read{Consistency: o.consistency, Partition: partition})
		o.found, err = registerState{string(last.Value), last.Session}, ignore(err, api.ErrNotFound)
	case put:
		err = c.Put(ctx, o.key, value, how)
	case remove:
		err = c.Delete(ctx, o.key, how)
	case compareAndSet:
		o.ok, err = c.CAS(ctx, o.key, value, last.ModifyIndex, how)
	case compareAndRemove:
		o.ok, err = c.DeleteCAS(ctx, o.key, last.ModifyIndex, how)
	case lock:
		o.ok, err = c.Acquire(ctx, o.key, value, o.session, how)
	case unlock:
		o.ok, err = c.Release(ctx, o.key, value, o.session, how)
	case swap:
		var pairs []api.KVPair
		pairs, err = c.Txn(ctx, []api.TxnOp{{Verb: api.VerbGetOrEmpty, Key: o.key}, {Verb: api.VerbSet, Key: o.key, Value: value}}, partition)
		if len(pairs) == 2 {
			o.found = registerState{string(pairs[0].Value), pairs[0].Session}
		} else if err == nil {
			err = fmt.Errorf("the transaction returned %d results instead of 2", len(pairs))
		}
	}
	return err
}

func (w *registers) check() error {
	byKey := map[string][]registerOp{}
	for _, o := range w.ops.all() {
		byKey[o.key] = append(byKey[o.key], o)
	}
	for key, ops := range byKey {
		decided, err := checkRegister(ops)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		if !decided {
			w.e.cfg.Count("registers that took too long to check")
		}
	}
	return nil
}
