// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeadline(t *testing.T) {
	const bound = 10 * time.Second
	for name, tc := range map[string]struct {
		start func(d *Deadline)
		want  time.Duration
	}{
		"a stalled disk": {func(*Deadline) {}, bound},
		"progress": {func(d *Deadline) {
			for range 10 {
				time.Sleep(bound / 2)
				d.Progress()
			}
		}, 6 * bound},
		"extended work": {func(d *Deadline) {
			_ = d.Extend(time.Hour, func() error { time.Sleep(time.Minute); return nil })
		}, time.Minute + bound},
		"a paused process": {func(d *Deadline) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.mu.timer.Reset(time.Minute)
		}, time.Minute + bound - 2*deadlineTick},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, d := time.Now(), NewDeadline(bound)
				ctx, cancel := d.Context(t.Context())
				defer cancel()
				tc.start(d)
				<-ctx.Done()
				if took := time.Since(start); took != tc.want || !errors.Is(ctx.Err(), context.DeadlineExceeded) || d.Err(t.Context()) == nil {
					t.Errorf("the context ended after %v with %v, want %v", took, ctx.Err(), tc.want)
				}
				if took := (<-d.Expired()).Sub(start); took != tc.want+Grace {
					t.Errorf("it expired after %v", took)
				}
			})
		})
	}
}

// The test fails if the timer of a finished start keeps running.
func TestStoppedDeadlineDoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDeadline(time.Second)
		d.Stop()
		d.tick() // as if the timer had just fired
		select {
		case <-d.Expired():
			t.Error("it has expired")
		case <-time.After(time.Minute):
		}
	})
}
