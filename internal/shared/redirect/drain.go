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
// only while no write can be in flight, as far as the times of its last packets tell.
const (
	// idleAfter is the silence after a response from which that response counts as complete.
	idleAfter = 30 * time.Millisecond
	// idleAfterTLS is longer, because TLS and HTTP/2 also send data that is not a response.
	idleAfterTLS = 300 * time.Millisecond
	// blockedAfter is the silence from which a request counts as a blocking query. Consul holds a write for up to 7 s during an
	// election.
	blockedAfter = 8 * time.Second
	// lastResortAfter is when the connections that remain are closed after shorter silences: idleAfter also with TLS, and
	// blockedAtLast. Otherwise a busy client would have to be restarted. One that only writes has been idle by then.
	lastResortAfter = 10 * time.Second
	blockedAtLast   = time.Second
	// pollInterval is well below idleAfter, to find short pauses.
	pollInterval = 10 * time.Millisecond
)

// mayClose decides about the server's end of a connection. Go's client does not repeat the first request of a connection, so one
// that waits for its first response is closed only as a last resort.
func mayClose(s socket, protocol Protocol, lastResort bool) bool {
	silence := min(s.sinceSent, s.sinceReceived)
	idle, blocked := idleAfter, blockedAfter
	if lastResort {
		blocked = blockedAtLast
	} else if protocol == HTTPS {
		idle = idleAfterTLS
	}
	switch {
	case s.queued > 0:
		return false
	case s.sent == 0:
		return silence > blockedAtLast && (s.received == 0 || lastResort)
	case s.respondedLast():
		return silence >= idle
	}
	return silence > blocked
}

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

// drain closes the server's ends that protocolOf selects, until none is left or the limit has passed. protocolOf returns the
// empty string for other sockets.
func drain(ctx context.Context, limit time.Duration, protocolOf func(socket) Protocol) (Result, error) {
	result := Result{Remaining: []Connection{}}
	start := time.Now()
	for {
		all, err := listSockets()
		if err != nil {
			return result, err
		}
		open := slices.DeleteFunc(slices.Clone(all), func(s socket) bool { return s.listening || protocolOf(s) == "" })
		elapsed := time.Since(start)
		if len(open) == 0 || elapsed >= limit || result.CannotClose {
			result.Remaining = describe(open, all)
			return result, nil
		}
		for _, s := range open {
			may := func(now socket) bool { return mayClose(now, protocolOf(s), elapsed > min(lastResortAfter, limit/2)) }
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
