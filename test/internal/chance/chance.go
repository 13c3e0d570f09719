// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package chance has the random choices that generators of test cases share.
package chance

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// OneIn returns true with a probability of 1/n.
func OneIn(rnd *rand.Rand, n int) bool { return rnd.IntN(n) == 0 }

// Pick returns one of the values.
func Pick[T any](rnd *rand.Rand, from ...T) T { return from[rnd.IntN(len(from))] }

// Shuffled returns a copy of all in a random order.
func Shuffled[T any](rnd *rand.Rand, all []T) []T {
	all = slices.Clone(all)
	rnd.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// UpTo returns a duration below limit.
func UpTo(rnd *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rnd.Int64N(int64(limit)))
}

// A Period is when a fault begins, and how long it lasts. Both are whole milliseconds.
type Period struct{ At, Lasts time.Duration }

// QuietTime passes before the first of the Periods.
const QuietTime = 5 * time.Second

// Periods returns periods that may overlap, and that end within length. Their durations are log-uniform between 30 ms and
// a minute.
func Periods(rnd *rand.Rand, length time.Duration) (all []Period) {
	meanPause := Pick(rnd, 2*time.Second, 8*time.Second, 30*time.Second)
	for at := QuietTime; at < length-time.Millisecond; at += time.Duration(rnd.ExpFloat64() * float64(meanPause)) {
		lasts := time.Duration(30 * math.Pow(2000, rnd.Float64()) * float64(time.Millisecond))
		all = append(all, Period{at.Truncate(time.Millisecond), min(lasts, length-at).Truncate(time.Millisecond)})
	}
	return all
}
