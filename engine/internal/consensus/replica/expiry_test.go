// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// Sessions that expire together are invalidated without a pause, and a write waits for only one batch of them. The test
// fails if they share one entry, if each has its own, or if all entries are proposed before the first is applied.
func TestMassExpiryYieldsToWrites(t *testing.T) {
	const ttl, batch = 10 * time.Second, 256
	sessions := 10_000
	if !tier.Has(tier.Long) {
		sessions = 2000
	}
	bubble(t, func(t *testing.T, l *testLeader) {
		cmds := []kv.Command{{Op: kv.OpLevel, Index: kv.LatestLevel()}}
		for i := range sessions {
			id := fmt.Sprint("s", i)
			cmds = append(cmds, kv.NewSession(&kv.Session{ID: id, TTLValue: ttl, Delete: true}), kv.Command{Op: kv.OpLock, Key: id, Session: id})
		}
		l.replay(cmds...)
		l.startHooks()
		l.elect()
		synctest.Sleep(2*ttl - time.Second)
		index, entries := l.machine.Index(), l.raft.LastIndex()

		l.gate <- struct{}{}
		synctest.Sleep(3 * time.Second) // the first batch is committed, and waits to be applied
		written := make(chan kv.Result, 1)
		go func() {
			res, err := l.Replica.Apply(t.Context(), kv.Command{Op: kv.OpPut, Key: "unrelated"})
			if err != nil {
				t.Error(err)
			}
			written <- res
		}()
		synctest.Wait()
		<-l.gate
		if res := <-written; res.Index <= index+1 || res.Index > index+batch+1 {
			t.Errorf("the write followed %d invalidations, want 1 to %d", res.Index-index-1, batch)
		}
		synctest.Wait()
		if left, keys := len(l.machine.Sessions("")), l.machine.Keys(); left != 0 || keys != 1 {
			t.Errorf("%d sessions and %d keys are left, want only the unrelated key", left, keys)
		}
		const others = 10 // the write, and entries of the idle timers
		if got, most := l.raft.LastIndex()-entries, uint64(sessions/batch+others); got > most {
			t.Errorf("the expiry took %d log entries, want at most %d", got, most)
		}
	})
}
