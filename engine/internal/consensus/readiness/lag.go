// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import "time"

// Commit is a leader's commit index and the time at which a follower received it.
type Commit struct {
	Index    uint64
	Received time.Time
}

// maxPending bounds the memory of a follower that applies nothing.
const maxPending = 1024

// Lag measures how old a follower's state is. Heartbeats do not show this, because they continue while its log hangs,
// fails or falls behind. The zero value is ready for use by one goroutine.
type Lag struct {
	pending []Commit // not applied yet, oldest first
	current time.Time
}

// CurrentAsOf records the latest commit index, and returns when the newest one that is now applied was received.
func (l *Lag) CurrentAsOf(latest Commit, applied uint64) time.Time {
	l.pending = append(l.pending[max(0, len(l.pending)-maxPending):], latest)
	for len(l.pending) > 0 && l.pending[0].Index <= applied {
		l.current, l.pending = l.pending[0].Received, l.pending[1:]
	}
	return l.current
}
