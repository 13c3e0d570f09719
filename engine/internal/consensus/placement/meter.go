// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"slices"
	"time"
)

const (
	// Window is how long a round-trip sample counts. The minimum within it ignores queueing and retransmissions.
	Window = 4 * time.Second
	// usualPeriod determines how long the lowest quorum latency is remembered, which is between one and two such periods.
	usualPeriod = 30 * time.Minute
)

// A Measurement is one server's distance from the other voters. Its latencies are 0 while they are unknown.
type Measurement struct {
	// Latency is the current quorum latency, and Usual the lowest recent one.
	Latency time.Duration `json:"latency,omitempty"`
	Usual   time.Duration `json:"usual,omitempty"`
	// Peers is the number of other voters that respond to this one.
	Peers int `json:"peers,omitempty"`
}

// A Meter turns round-trip samples into a Measurement. The zero value is ready to use.
type Meter struct {
	samples []sample // oldest first
	voters  []string // the voters for which lowest was measured
	lowest  [2]time.Duration
	period  time.Time // when the period of lowest[0] started; lowest[1] belongs to the previous period
}

type sample struct {
	server string
	at     time.Time
	rtt    time.Duration
}

// Add records a round trip to a server.
func (m *Meter) Add(now time.Time, server string, rtt time.Duration) {
	m.samples = append(m.samples, sample{server, now, max(rtt, time.Microsecond)})
}

// Measure returns the measurement of a voter. others are the other voters, always in the same order.
func (m *Meter) Measure(now time.Time, others []string) Measurement {
	m.samples = slices.DeleteFunc(m.samples, func(s sample) bool { return now.Sub(s.at) > Window })
	if !slices.Equal(others, m.voters) {
		m.voters, m.lowest = slices.Clone(others), [2]time.Duration{}
	}
	if now.Sub(m.period) >= usualPeriod {
		m.period, m.lowest = now, [2]time.Duration{0, m.lowest[0]}
	}
	var rtts []time.Duration
	for _, id := range others {
		var least time.Duration
		for _, s := range m.samples {
			if s.server == id {
				least = lower(least, s.rtt)
			}
		}
		if least > 0 {
			rtts = append(rtts, least)
		}
	}
	slices.Sort(rtts)
	out := Measurement{Peers: len(rtts)}
	if need := (len(others) + 1) / 2; need > 0 && len(rtts) >= need {
		out.Latency = rtts[need-1]
	}
	m.lowest[0] = lower(m.lowest[0], out.Latency)
	out.Usual = lower(m.lowest[0], m.lowest[1])
	return out
}

// lower returns the lower of two latencies. It ignores a latency of 0, which means unknown.
func lower(a, b time.Duration) time.Duration {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
