// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// TestDelaysBelowLevel6: the leader enforces the delays that the state machine does not know.
func TestDelaysBelowLevel6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &delays{state: kv.New()}
		// commit screens all commands before it applies any, as if they were in flight together.
		commit := func(cmds ...kv.Command) kv.Result {
			t.Helper()
			entry := kv.AppendBatchHeader(nil)
			for _, c := range cmds {
				body, refusal, err := d.screenLocks(kv.AppendCommand(nil, &c), func() bool { return true })
				if err != nil {
					t.Fatal(err)
				}
				if refusal != nil {
					return *refusal
				}
				entry = append(entry, body...)
			}
			results, err := d.wrap(d.state.Apply)(entry)
			if err != nil {
				t.Fatal(err)
			}
			return results[len(results)-1]
		}
		first := kv.Command{ID: kv.ID{Origin: 1, Seq: 1}, Op: kv.OpLock, Key: "k", Session: "a"}
		second := kv.Command{Op: kv.OpLock, Key: "k", Session: "b"}
		acquired := commit(kv.Command{Op: kv.OpLevel, Index: 5}, kv.NewSession(&kv.Session{ID: "a", LockDelay: 15 * time.Second}), kv.NewSession(&kv.Session{ID: "b"}), first)
		if res := commit(kv.Command{Op: kv.OpLock, Key: "k", Session: "unknown"}); res.Code != kv.CodeNoSession {
			t.Errorf("with an invalid session: %+v", res)
		}
		if _, _, err := d.screenLocks(kv.AppendCommand(nil, &second), func() bool { return false }); !errors.Is(err, contract.ErrNotLeader) {
			t.Error("a leader that has not applied earlier terms accepts an acquire")
		}
		if res := commit(kv.Command{Op: kv.OpEndSession, Key: "a"}, second); res.OK || res.Code != kv.CodeOK {
			t.Fatalf("while the invalidation is in flight: %+v", res)
		}
		if res := commit(first); !res.OK || res != acquired {
			t.Errorf("retry: %+v, first result: %+v", res, acquired)
		}
		res := commit(kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, []kv.TxnOp{{Verb: kv.VerbLock, Key: "k", Session: "b"}})})
		if res.OK || !strings.Contains(res.Message, `failed to lock key "k" due to lock delay`) {
			t.Errorf("transaction: %+v", res)
		}
		if !commit(kv.Command{Op: kv.OpLock, Key: "other", Session: "b"}).OK {
			t.Error("another key is delayed")
		}
		commit(kv.Command{Op: kv.OpLevel, Index: 6})
		time.Sleep(15*time.Second - 1)
		if commit(second).OK {
			t.Error("raising the level cancelled the delay")
		}
		time.Sleep(time.Nanosecond)
		if d.any() || !commit(second).OK {
			t.Error("the delay does not expire")
		}
	})
}
