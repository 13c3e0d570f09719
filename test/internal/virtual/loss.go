// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package virtual

import (
	"math"
	"slices"
	"time"
)

// These are the bounds of Linux's retransmission timeout, which doubles with each loss.
const (
	minRetransmission = 200 * time.Millisecond
	maxRetransmission = 2 * time.Minute
)

// DropLarge drops the packets with more than size bytes of payload, like a path with a wrong MTU. As in TCP, a stream
// delivers nothing after its first larger write, until a retransmission passes. That can be long after the fault has
// ended. Streams with only small writes, and new connections, are not affected.
func (f *Network) DropLarge(size int, ways ...Way) (end func()) {
	f.disturb(ways, func(w Way) { f.limits[w] = append(f.limits[w], size) })
	return func() {
		f.disturb(ways, func(w Way) {
			i := slices.Index(f.limits[w], size)
			f.limits[w] = slices.Delete(f.limits[w], i, i+1)
		})
	}
}

// Firewall drops the packets of all connections that From has opened or opens to To, like a rule for an inbound port.
// Connections that To opens keep working.
func (f *Network) Firewall(ways ...Way) (end func()) {
	f.disturb(ways, func(w Way) { f.firewalls[w]++ })
	return func() { f.disturb(ways, func(w Way) { f.firewalls[w]-- }) }
}

// losses returns whether a stream loses all packets, and otherwise the largest that passes.
func (f *Network) losses(s *stream) (cut bool, largest int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	largest = math.MaxInt
	for _, limit := range f.limits[s.way] {
		largest = min(largest, limit)
	}
	return f.cuts[s.way]+f.firewalls[s.dialed] > 0, largest
}

// blocked returns nil if a connection that is opened this way works in both directions. Otherwise it returns a channel
// that is closed when that may have changed.
func (f *Network) blocked(dialed Way) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cuts[dialed]+f.cuts[Way{dialed.To, dialed.From}]+f.firewalls[dialed] > 0 {
		return f.healed
	}
	return nil
}
