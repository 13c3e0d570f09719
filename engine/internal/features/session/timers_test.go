// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func TestTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := kv.New()
		var timers delayTimers
		var follows atomic.Bool
		apply := func(entry []byte) error {
			if follows.Load() {
				return errors.New("not the leader")
			}
			_, err := m.Apply(entry)
			timers.Start(m.TakeEnded()...)
			return err
		}
		go timers.Run(t.Context().Done(), m, func(cmds ...kv.Command) error { return apply(kv.AppendBatch(nil, cmds...)) })
		entry := kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: 6})
		for _, d := range []time.Duration{time.Minute, time.Millisecond, time.Second} {
			id := d.String()
			for _, c := range []kv.Command{kv.NewSession(&kv.Session{ID: id, LockDelay: d}), {Op: kv.OpLock, Key: id, Session: id}, {Op: kv.OpEndSession, Key: id}} {
				entry = kv.AppendCommand(entry, &c)
			}
		}
		synctest.Wait()
		if err := apply(entry); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		for _, step := range []struct {
			until   time.Duration
			follows bool
			want    int
		}{
			{time.Millisecond - 1, false, 3}, {time.Millisecond, false, 2},
			{5 * time.Second, true, 2}, {5*time.Second + retryInterval, false, 1},
			{time.Minute - 1, false, 1}, {time.Minute, false, 0},
		} {
			follows.Store(step.follows)
			synctest.Sleep(step.until - time.Since(start))
			if got := len(m.LockDelays()); got != step.want {
				t.Errorf("after %v: %d delays, want %d", step.until, got, step.want)
			}
		}
	})
}
