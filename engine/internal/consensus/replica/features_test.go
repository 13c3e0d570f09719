// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// replay applies an entry from an earlier leader, whose clock is an hour behind.
func (l *testLeader) replay(cmds ...kv.Command) {
	l.Apply(&raft.Log{Data: kv.AppendBatch(nil, cmds...), AppendedAt: time.Now().Add(-time.Hour)})
}

// wantDelay checks that session b can lock the key only after delay.
func (l *testLeader) wantDelay(t *testing.T, delay time.Duration) {
	t.Helper()
	for _, step := range []time.Duration{delay - 1, 1} {
		synctest.Sleep(step)
		res, err := l.Replica.Apply(t.Context(), kv.Command{Op: kv.OpLock, Key: "k", Session: "b"})
		if expired := step == 1; err != nil || res.OK != expired {
			t.Fatalf("expired %t: %+v, %v", expired, res, err)
		}
	}
}

const testLockDelay = 5 * time.Second

func heldLock() []kv.Command {
	return []kv.Command{
		{Op: kv.OpLevel, Index: kv.LatestLevel()}, kv.NewSession(&kv.Session{ID: "b"}),
		kv.NewSession(&kv.Session{ID: "a", LockDelay: testLockDelay}), {Op: kv.OpLock, Key: "k", Session: "a"},
	}
}

func TestNewLeaderHeedsLockDelay(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			bubble(t, func(t *testing.T, l *testLeader) {
				start := time.Now()
				cmds := append(heldLock(), kv.Command{Op: kv.OpEndSession, Key: "a"})
				if snapshot {
					var b bytes.Buffer
					_, err := machineAfter(t, cmds...).Snapshot().WriteTo(&b)
					if err := errors.Join(err, l.Restore(io.NopCloser(&b))); err != nil {
						t.Fatal(err)
					}
				} else {
					l.replay(cmds...)
				}
				l.startHooks()
				l.elect()
				l.wantDelay(t, testLockDelay-time.Since(start))
			})
		})
	}
}

// A leader that has just started learns only from its log that entries need a time.
func TestWriteDuringReplayHasItsTime(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.gate <- struct{}{}
		l.elect()
		start, written := time.Now(), make(chan error, 1)
		go func() {
			_, err := l.Replica.Apply(t.Context(), kv.Command{Op: kv.OpPut, Key: "k"})
			written <- err
		}()
		synctest.Wait()
		enable := kv.SetHistory(kv.HistoryPolicy{MaxBytes: 1 << 20, Room: 1 << 20}, start.Add(-time.Hour), time.Time{})
		_, err := l.machine.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, enable))
		<-l.gate
		if err := errors.Join(err, <-written); err != nil {
			t.Fatal(err)
		}
		if at := l.machine.History().Usage().Oldest; at.Before(start) {
			t.Errorf("a write at %v is recorded at %v", start, at)
		}
	})
}

func machineAfter(t *testing.T, cmds ...kv.Command) *kv.StateMachine {
	t.Helper()
	m := kv.New()
	if _, err := m.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
		t.Fatal(err)
	}
	return m
}
