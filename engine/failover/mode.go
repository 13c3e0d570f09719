// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import "time"

// A late operation opens an epoch as a hedge: operations go to both disks, and the epoch closes as soon as the primary
// has caught up. An overdue operation turns the epoch into a failover, which closes only after the primary has been
// healthy for the hold time.
//
//	          late                    overdue
//	primary ───────▶ hedged ────────────────────────▶ failed over
//	   ▲               │ drained and fenced                │
//	   └───────────────┴──────────────────── drained, fenced, healthy for hold

const (
	// minHold is how long the primary must be healthy before a failback. The hold time doubles, up to maxHold, if the
	// log fails over again within relapseAfter.
	minHold      = 2 * time.Second
	maxHold      = time.Minute
	relapseAfter = time.Minute
)

// A primary with one overdue call per minute never fails back. It still keeps up with the log, unless its current call has
// failed or taken hangTime, or it lacks more than maxBacklog bytes. Earlier pauses do not count once it has made up for them.
const (
	hangTime   = time.Second
	maxBacklog = 4 << 20
)

// A mode records which disk is active and for how long each has been. It reads no clock. The log's mutex guards it.
type mode struct {
	failedOver   bool
	since        time.Time // when the active disk last changed
	healthySince time.Time // since when the primary has responded in time; zero if it has not
	hold         time.Duration
	back         time.Time // time of the latest failback
	why          string    // why the epoch is closing; becomes lastReason at the failback

	switches  uint64 // failovers plus failbacks, as CockroachDB counts them
	hedges    uint64
	primary   time.Duration // time on the primary, excluding the current period
	secondary time.Duration
	// shown is the latest time that was passed to spent. A switch is never dated earlier, so that the cumulative
	// durations never decrease. A monitoring system would take a decrease for a restart.
	shown      time.Time
	lastReason string
}

// failOver records that an operation is overdue, and reports whether the mode changed.
func (m *mode) failOver(now time.Time, reason string) bool {
	m.healthySince = time.Time{}
	if m.failedOver {
		return false
	}
	if !m.back.IsZero() && now.Sub(m.back) < relapseAfter {
		m.hold = min(2*m.hold, maxHold)
	} else {
		m.hold = minHold
	}
	m.primary, _ = m.spent(now)
	m.turn(true, reason)
	return true
}

// failBack records that the log writes to the primary again.
func (m *mode) failBack(now time.Time) {
	if !m.failedOver {
		return
	}
	_, m.secondary = m.spent(now)
	m.back = now
	m.turn(false, m.why)
}

// spent returns the total time for which each disk was active. The values never decrease.
func (m *mode) spent(now time.Time) (primary, secondary time.Duration) {
	if now.After(m.shown) {
		m.shown = now
	}
	primary, secondary = m.primary, m.secondary
	if m.failedOver {
		secondary += m.shown.Sub(m.since)
	} else {
		primary += m.shown.Sub(m.since)
	}
	return primary, secondary
}

func (m *mode) turn(over bool, reason string) {
	m.failedOver, m.since = over, m.shown
	m.switches++
	m.lastReason = reason
}

// primaryResponded records a completed call on the primary, which is the newest of calls. A single slow call that is not
// overdue does not count: it would keep a log on the side disk for a latency that would never have moved it there.
func (m *mode) primaryResponded(now time.Time, calls *recent, threshold time.Duration) {
	switch {
	case calls[0] > threshold, calls.sustained() > threshold/2:
		m.healthySince = time.Time{}
	case m.healthySince.IsZero():
		m.healthySince = now
	}
}

// primaryFailed records an error of the primary.
func (m *mode) primaryFailed() { m.healthySince = time.Time{} }

// healthyFor reports whether the primary has responded in time for at least hold.
func (m *mode) healthyFor(now time.Time, hold time.Duration) bool {
	return !m.healthySince.IsZero() && now.Sub(m.healthySince) >= hold
}
