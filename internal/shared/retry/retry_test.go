// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package retry

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backoff{Min: time.Second, Max: 5 * time.Second}
		for range 2 {
			for i, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 5 * time.Second, 5 * time.Second} {
				start := time.Now()
				if !b.Wait(t.Context()) || time.Since(start) != want || b.Delay(i+1) != want {
					t.Errorf("failure %d: waited %v, Delay = %v, want %v", i+1, time.Since(start), b.Delay(i+1), want)
				}
			}
			b.Reset()
		}
		if got := b.Delay(math.MaxInt); got != b.Max {
			t.Errorf("after many failures, Delay = %v, want %v", got, b.Max)
		}
	})
}

func TestSleepReturnsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start, wake := time.Now(), make(chan struct{})
		time.AfterFunc(time.Second, func() { close(wake) })
		if active := SleepOrWake(ctx, time.Hour, wake); !active || time.Since(start) != time.Second {
			t.Errorf("woken: returned %t after %v", active, time.Since(start))
		}
		if active := Sleep(ctx, time.Hour); active || time.Since(start) != time.Minute {
			t.Errorf("canceled: returned %t after %v", active, time.Since(start))
		}
		if Sleep(ctx, 0) {
			t.Error("a sleep without a duration ignored that its context is done")
		}
	})
}
