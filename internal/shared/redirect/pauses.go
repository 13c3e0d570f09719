// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"slices"
	"time"
)

// keptPauses is how many of a connection's latest pauses count.
const keptPauses = 8

// pauses has the lengths of a connection's silences after a response.
type pauses struct {
	ended []time.Duration
	// current is the length of the one in progress when it was last seen, or zero.
	current time.Duration
}

// with returns the pauses after another look at the connection.
func (p pauses) with(s socket) pauses {
	var silence time.Duration
	if s.respondedLast() {
		silence = s.silence()
	}
	if silence < p.current && p.current >= shortestPause {
		p.ended = append(p.ended[max(0, len(p.ended)+1-keptPauses):], p.current)
	}
	p.current = silence
	return p
}

// usual returns the upper quartile, or zero before the first pause has ended. The longest pause may be a stall, and the median may
// be the wait for a write that HTTP/2 has acknowledged.
func (p pauses) usual() time.Duration {
	if len(p.ended) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(p.ended))[len(p.ended)*3/4]
}
