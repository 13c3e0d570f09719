// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func acquire(session string) Command { return Command{Op: OpLock, Key: "k", Session: session} }

// contenders has two sessions: a, which depends on check c of node n, and b.
func contenders(t *testing.T, level uint64) *StateMachine {
	t.Helper()
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: level}, checkStatus(t, api.HealthPassing),
		NewSession(&Session{ID: "a", Node: "n", NodeChecks: []string{"c"}, LockDelay: time.Second}), NewSession(&Session{ID: "b"}))
	return m
}

func checkStatus(t *testing.T, status string) Command {
	t.Helper()
	return registration(t, &api.CatalogRegistration{Node: "n", Check: &api.HealthCheck{CheckID: "c", Status: status}})
}

func expireDelays(t *testing.T, m *StateMachine) {
	t.Helper()
	for _, d := range m.LockDelays() {
		apply(t, m, Command{Op: OpExpireDelay, Key: string(d.Keys[0]), Index: d.Index})
	}
}

func TestLockDelayCannotBeRaced(t *testing.T) {
	for name, invalidate := range map[string]Command{
		"destroyed or expired": {Op: OpEndSession, Key: "a"},
		"check fails":          checkStatus(t, api.HealthCritical),
		"check deregistered":   transaction(TxnOp{Verb: VerbDeleteCheck, Key: catalogName("n", "c")}),
		"node deregistered":    transaction(TxnOp{Verb: VerbDeleteNode, Key: "n"}),
	} {
		t.Run(name, func(t *testing.T) {
			first := acquire("a")
			first.ID = ID{Origin: 1, Seq: 1}
			if !apply(t, contenders(t, 5), first, invalidate, acquire("b"))[2].OK {
				t.Error("level 5 does not apply the entry as earlier releases do")
			}
			m := contenders(t, 6)
			acquired := apply(t, m, first)[0]
			if both := invalidate; both.HasTxn() {
				both.Value = AppendTxn(both.Value, []TxnOp{{Verb: VerbLock, Key: "k", Session: "b"}})
				if res := apply(t, m, both)[0]; res.OK || !strings.Contains(res.Message, `failed to lock key "k" due to lock delay`) {
					t.Errorf("in the same transaction: %+v", res)
				}
				if len(m.LockDelays())+len(m.TakeEnded()) > 0 {
					t.Error("a failed transaction started a delay")
				}
			}
			if res := apply(t, m, invalidate, acquire("b"), first); res[1].OK || res[2] != acquired {
				t.Fatalf("in the same entry: %+v; retry: %+v", res[1], res[2])
			}
			m = throughSnapshot(t, m)
			if apply(t, m, Command{Op: OpExpireDelay, Key: "k", Index: acquired.Index}, Command{Op: OpDeleteTree}, acquire("b"))[2].OK {
				t.Error("a snapshot, a stale expiration or a delete removed the delay")
			}
			expireDelays(t, m)
			if !apply(t, m, acquire("b"))[0].OK {
				t.Error("the key cannot be locked after the delay")
			}
		})
	}
}

func TestGoldenLevel6(t *testing.T) {
	cmds := []Command{
		{Op: OpLevel, Index: 6}, NewSession(&Session{ID: "a", LockDelay: time.Second}), acquire("a"), {Op: OpLock, Key: "l", Session: "a"},
		transaction(ACL.Set(&Object{Name: "token/t", JSON: []byte("{}")})),
		{Op: OpLoad, Key: "empty"}, {Op: OpSwitch, Key: "empty", Flags: KeepACLs, Value: AppendLoadSum(nil, 0)},
		{Op: OpExpireDelay, Key: "l", Index: 6},
	}
	golden(t, "batch.level6.golden", AppendBatch(nil, cmds...))
	m := New()
	apply(t, m, cmds...)
	if got := m.LockDelays(); len(got) != 1 || got[0].Delay != time.Second {
		t.Errorf("delays: %+v", got)
	}
	golden(t, "snapshot.level6.golden", encodedState(t, m))
}
