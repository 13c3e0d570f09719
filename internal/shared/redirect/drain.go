// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"
)

// A client repeats a read that loses a reused connection, but never a write. The server's end of a connection is therefore closed
// only while no write can be in flight, as far as the times of its last packets tell. The safest moment is the middle of one of the
// client's pauses. Early in a silence, a write may still be unanswered, because TLS and HTTP/2 also send data that is not its
// response. At the end, the next write may already be on its way.
const (
	// shortestPause is the least silence after a response from which that response counts as complete.
	shortestPause = 30 * time.Millisecond
	// idleAfter is the silence from which a client counts as idle, and the time for which the pauses of the others are measured.
	// It lies between the usual intervals of timers.
	idleAfter = 1500 * time.Millisecond
	// blockedAfter is the silence from which a request counts as a blocking query. Consul holds a write for up to 7 s during an
	// election.
	blockedAfter = 8 * time.Second
	// lastResortAfter is when the connections that remain are closed after shorter silences: shortestPause and blockedAtLast.
	// Otherwise a client with brief or irregular pauses would have to be restarted.
	lastResortAfter = 10 * time.Second
	blockedAtLast   = time.Second
	// pollInterval is well below shortestPause, to find short pauses.
	pollInterval = 10 * time.Millisecond
)

// A history is what the drain has learned before it decides about a connection.
type history struct {
	// usualPause is zero until the connection's pauses have been measured.
	usualPause time.Duration
	lastResort bool
}

// mayClose decides about the server's end of a connection. Go's client does not repeat the first request of a connection, so one
// that waits for its first response is closed only as a last resort.
func mayClose(s socket, h history) bool {
	silence := s.silence()
	switch {
	case s.queued > 0:
		return false
	case s.sent == 0:
		return silence > blockedAtLast && (s.received == 0 || h.lastResort)
	case s.respondedLast():
		midway := h.usualPause/2 <= silence && silence <= h.usualPause*3/4
		return silence >= idleAfter || silence >= shortestPause && (midway || h.lastResort)
	}
	return silence > blockedAfter || h.lastResort && silence > blockedAtLast
}

// silence returns the time since the last data in either direction.
func (s socket) silence() time.Duration { return min(s.sinceSent, s.sinceReceived) }

// respondedLast reports whether the last data went to the client. If both directions had data in one clock tick, a later
// acknowledgment proves it, because a request would have included that acknowledgment.
func (s socket) respondedLast() bool {
	return s.sinceSent < s.sinceReceived || s.sinceSent == s.sinceReceived && s.sinceAck < s.sinceReceived
}

// A Result says what became of the connections that went to the wrong side.
type Result struct {
	Closed    int          `json:"closed"`
	Remaining []Connection `json:"remaining"`
	// CannotClose means that the kernel lacks CONFIG_INET_DIAG_DESTROY.
	CannotClose bool `json:"cannot_close,omitempty"`
}

// A Connection is one that could not be closed.
type Connection struct {
	Client netip.AddrPort `json:"client"`
	Server netip.AddrPort `json:"server"`
	// Process is zero for a client on another machine, or in another network namespace.
	Process Process `json:"process,omitzero"`
}

// drain closes the selected ends of a server's connections, until none is left or the limit has passed.
func drain(ctx context.Context, limit time.Duration, selected func(socket) bool) (Result, error) {
	result := Result{Remaining: []Connection{}}
	observed := map[socketID]pauses{}
	start := time.Now()
	for {
		all, err := listSockets()
		if err != nil {
			return result, err
		}
		open := slices.DeleteFunc(slices.Clone(all), func(s socket) bool { return s.listening || !selected(s) })
		elapsed := time.Since(start)
		if len(open) == 0 || elapsed >= limit || result.CannotClose {
			result.Remaining = describe(open, all)
			return result, nil
		}
		for _, s := range open {
			observed[s.id] = observed[s.id].with(s)
			h := history{lastResort: elapsed > min(lastResortAfter, limit/2)}
			if elapsed >= idleAfter {
				h.usualPause = observed[s.id].usual()
			}
			may := func(now socket) bool { return mayClose(now, h) }
			if !may(s) {
				continue
			}
			closed, err := closeSocket(s.id, may)
			result.CannotClose = errors.Is(err, errCannotClose)
			if err != nil && !result.CannotClose {
				return result, err
			}
			if closed {
				result.Closed++
			}
		}
		if err := pause(ctx); err != nil {
			return result, err
		}
	}
}

func pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(pollInterval):
		return nil
	}
}
