// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package alignedtick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsShareWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const loops, rounds, period = 5, 10, 100 * time.Millisecond
		woken := make(chan time.Time)
		for i := range loops {
			go func() {
				time.Sleep(time.Duration(17*i) * time.Millisecond)
				for range rounds {
					start := time.Now()
					at := <-Next(period)
					if slept := at.Sub(start); slept <= 0 || slept > period {
						t.Errorf("slept for %v, want at most %v", slept, period)
					}
					woken <- at
				}
			}()
		}
		times := map[int64]bool{}
		for range loops * rounds {
			times[(<-woken).UnixNano()] = true
		}
		if len(times) != rounds {
			t.Errorf("%d wake-ups, want %d", len(times), rounds)
		}
	})
}
