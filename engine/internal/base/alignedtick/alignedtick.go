// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package alignedtick aligns the periodic checks of a process, so that they share their wake-ups. On an idle server, waking up
// costs far more than the checks do. An idle server wakes every Rest, so multiples of that are cheapest.
//
// Servers whose clocks agree are aligned with each other too, so a check that starts the same work on all of them needs a
// ticker instead.
package alignedtick

import "time"

// Rest is the shortest period of the checks of an idle server.
const Rest = 250 * time.Millisecond

// Until returns the time until the clock next shows a multiple of period. It is positive and at most period, also if the
// clock is set.
func Until(period time.Duration) time.Duration {
	now := time.Now()
	return period - now.Sub(now.Truncate(period))
}

// Next returns a channel that receives the time after Until(period). In a loop it replaces a ticker, but skips
// the ticks that pass while the loop works. A loop that must make up for those resets a timer to Until at each tick.
func Next(period time.Duration) <-chan time.Time { return time.After(Until(period)) }
