// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// The scale has the times for which generated events last. Each step outlasts the product's timeouts that its comment names. A new
// timeout for an absent node needs a step beyond it.
//
// The only one that no step reaches is the day for which gossip lists a node that has left.
var (
	shortSteps = []time.Duration{
		time.Second,      // gossip notices nothing
		10 * time.Second, // an election, and the failure of a node in gossip
		beyondMaxSync,    // a session's TTL and its lock delay, a client node's search, and storage.max_sync_duration
		beyondMinute,     // the longest lock delay, the replacement of a server, and its removal from the catalog
	}
	longSteps = []time.Duration{
		6 * time.Minute,  // a blocking query, and a leader's memory of its troubles
		17 * time.Minute, // the demotion or removal of a failed server, and what follows a minute later
		25 * time.Minute, // reconnectTimeout, and the views that a client node keeps unused
	}
)

const (
	// beyondMaxSync is longer than the default of storage.max_sync_duration.
	beyondMaxSync = 45 * time.Second
	// beyondMinute is also longer than the judge's bounds.
	beyondMinute = 75 * time.Second
	// reconnectTimeout replaces the default of 72 h in a schedule that has a long step. Even an idle cluster would need about an
	// hour of CPU time for that.
	reconnectTimeout = 20 * time.Minute
)

// A scale draws the durations of one schedule. A long step takes up to a minute of CPU time, so a schedule has at most one.
type scale struct {
	rnd *rand.Rand
	// short are the steps that may be drawn any number of times.
	short []time.Duration
	// long means that the next duration is a long step.
	long bool
}

// useScale gives the script its scale. With long, its first duration is a long step.
func (s *script) useScale(rnd *rand.Rand, long bool) {
	s.scale = scale{rnd: rnd, short: shortSteps, long: long}
}

// duration returns a step of the scale that is at least as long as least.
func (s *script) duration(least time.Duration) time.Duration {
	if s.scale.long {
		s.scale.long = false
		s.Cluster.ReconnectTimeout = reconnectTimeout
		return chance.Pick(s.scale.rnd, longSteps...)
	}
	first, _ := slices.BinarySearch(s.scale.short, least)
	return chance.Pick(s.scale.rnd, s.scale.short[first:]...)
}
