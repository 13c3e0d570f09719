// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func encodedState(t *testing.T, m *StateMachine) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func transaction(ops ...TxnOp) Command { return Command{Op: OpObjects, Value: AppendTxn(nil, ops)} }

// churn creates and deletes n keys at one index, not in key order.
func churn(prefix string, n int) Command {
	var ops []TxnOp
	for i := range n {
		key := fmt.Sprint(prefix, n-i)
		ops = append(ops, TxnOp{Verb: VerbSet, Key: key}, TxnOp{Verb: VerbDelete, Key: key})
	}
	return transaction(ops...)
}

func fullGraveyard(t *testing.T, level uint64) *StateMachine {
	t.Helper()
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: level}, churn("old/", maxTombstones))
	return m
}

// randomCommand draws from few names, so that commands interact.
func randomCommand(t *testing.T, r *rand.Rand, m *StateMachine) Command {
	t.Helper()
	key, session, node := fmt.Sprint("k", r.IntN(4)), fmt.Sprint("s", r.IntN(3)), fmt.Sprint("n", r.IntN(2))
	if delays := m.LockDelays(); len(delays) > 0 && r.IntN(4) == 0 {
		return Command{Op: OpExpireDelay, Key: string(delays[0].Keys[0]), Index: delays[0].Index}
	}
	fresh := churn(fmt.Sprint("new/", r.Int(), "/"), 3)
	fresh.Value = AppendTxn(fresh.Value, []TxnOp{{Verb: VerbLock, Key: key, Session: session}})
	create := NewSession(&Session{ID: session, Node: node, Delete: r.IntN(2) == 0, LockDelay: time.Duration(r.IntN(2)), NodeChecks: []string{serfHealth}})
	choices := []Command{
		fresh, fresh, create, create,
		{Op: OpPut, Key: key},
		{Op: OpDeleteTree, Key: key[:r.IntN(3)]},
		{Op: OpLock, Key: key, Session: session},
		{Op: OpEndSession, Key: session},
		[]Command{StartIdleSessions(), StopIdleSession(session), StartIdleNode(node), StopIdleNode(node), AdvanceIdle(time.Second)}[r.IntN(5)],
		transaction(TxnOp{Verb: Verb(1 + r.IntN(int(lastKeyVerb))), Key: key, Session: session}),
		transaction(TxnOp{Verb: VerbDeleteNode, Key: node}),
		transaction(ACL.Set(&Object{Name: []string{BootstrapName, key}[r.IntN(2)], JSON: []byte("{}")}), Queries.Set(&Object{Name: key, Alias: node, Session: session, JSON: []byte("{}")})),
		registration(t, &api.CatalogRegistration{Node: node, Service: &api.NodeService{Service: key}, Check: &api.HealthCheck{CheckID: serfHealth, Status: statuses[r.IntN(3)]}}),
	}
	return choices[r.IntN(len(choices))]
}

// TestReplicasAreByteEqual applies random commands to a leader, which also runs trials, and to a
// follower that keeps restarting from snapshots. The graveyard is full until the first restore.
func TestReplicasAreByteEqual(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	const firstRestore = 400
	r := rand.New(rand.NewPCG(1, 2))
	leader := fullGraveyard(t, LatestLevel())
	follower := throughSnapshot(t, leader)
	indexes := map[Query]uint64{
		{Kind: QueryGet, Key: "k1"}: 0, {Kind: QueryGet, Key: "never"}: 0, {Kind: QueryList, Key: "k"}: 0,
		{Kind: QuerySessions}: 0, {Kind: QueryService, Key: "k0"}: 0, {Kind: QueryACL}: 0, {Kind: QueryPrepared}: 0,
	}
	var restore []Command
	for step := range uint64(5000) {
		c := randomCommand(t, r, leader)
		c.ID = ID{Origin: 1, Seq: step + 1, Floor: step}
		if c.HasTxn() {
			leader.Changes(&c)
		}
		entry := []Command{c, randomCommand(t, r, leader), c}[:1+r.IntN(3)]
		if step > firstRestore && r.IntN(10) == 0 {
			if len(restore) == 0 {
				restore = loadOf(t, "load", leader, 1)
				restore[len(restore)-1].Flags = r.Uint64N(2) * KeepACLs
			}
			entry, restore = append(entry, restore[0]), restore[1:]
		}
		if a, b := apply(t, leader, entry...), apply(t, follower, entry...); !slices.Equal(a, b) {
			t.Fatalf("step %d: results %+v and %+v", step, a, b)
		}
		for q, before := range indexes {
			a, b := leader.Read(q), follower.Read(q)
			if a.Index < before || !reflect.DeepEqual(a, b) {
				t.Fatalf("step %d, %+v: %+v and %+v, previous index %d", step, q, a, b, before)
			}
			indexes[q] = a.Index
		}
		if step%200 == 199 || leader.state.Load().stone.n < maxTombstones && step%10 == 0 {
			if !bytes.Equal(encodedState(t, leader), encodedState(t, follower)) {
				t.Fatalf("step %d: the snapshots differ", step)
			}
			if !reflect.DeepEqual(loadOf(t, "", leader, 1), loadOf(t, "", follower, 1)) {
				t.Fatalf("step %d: the exports differ", step)
			}
			follower = throughSnapshot(t, follower)
		}
	}
}

func TestRaiseMakesReplicasEqual(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	replayed := fullGraveyard(t, 5)
	installed := throughSnapshot(t, replayed)
	for _, m := range []*StateMachine{replayed, installed} {
		apply(t, m, churn("new/", 5))
	}
	if bytes.Equal(encodedState(t, replayed), encodedState(t, installed)) {
		t.Fatal("level 5 no longer evicts in the order of earlier releases")
	}
	for _, m := range []*StateMachine{replayed, installed} {
		q := Query{Kind: QueryGet, Key: "new/1"}
		before := m.Read(q).Index
		apply(t, m, Command{Op: OpLevel, Index: 6}, churn("later/", 5))
		if after := m.Read(q).Index; after < before {
			t.Errorf("the index fell from %d to %d", before, after)
		}
	}
	if !bytes.Equal(encodedState(t, replayed), encodedState(t, installed)) {
		t.Error("the snapshots differ at level 6")
	}
}
