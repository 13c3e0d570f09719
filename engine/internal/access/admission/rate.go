// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"fmt"
	"maps"
	"sync"
	"time"
)

// A bucket is a token bucket that holds the requests of one second, represented by the time at which it is full again.
type bucket struct{ full time.Time }

// take returns the bucket after one more request, and whether the rate allows that request.
func (b bucket) take(rate int, now time.Time) (bucket, bool) {
	if rate == 0 {
		return b, true
	}
	if b.full.Before(now) {
		b.full = now
	}
	b.full = b.full.Add(time.Second / time.Duration(rate))
	return b, b.full.Sub(now) <= time.Second
}

// A rateLimiter limits either reads or writes.
type rateLimiter struct {
	rate             Rate
	total, perClient *Refusal

	mu struct {
		sync.Mutex
		total   bucket
		clients map[Client]bucket // only the clients that sent a request within the last two seconds
		pruned  time.Time
	}
}

// newRateLimiter returns nil if the rate is unlimited.
func newRateLimiter(rate Rate, total, perClient Limit) *rateLimiter {
	if rate == (Rate{}) {
		return nil
	}
	refusal := func(limit Limit, who string, rate int) *Refusal {
		return &Refusal{Limit: limit, Why: fmt.Sprintf("%s exceeded the rate limit of %d per second", who, rate), Next: "Retry later, or raise limits.request_limits." + string(limit)}
	}
	l := &rateLimiter{rate: rate, total: refusal(total, "the clients of this server", rate.Total), perClient: refusal(perClient, "this client", rate.PerClient)}
	l.mu.clients = map[Client]bucket{}
	return l
}

// take counts a request, or returns why it is refused. A refused request uses up no rate. A renewal counts only for its
// client, so that the load of others cannot make a session expire or a check fail.
func (l *rateLimiter) take(client Client, renewal bool, now time.Time) *Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.mu.pruned) > time.Second {
		l.mu.pruned = now
		maps.DeleteFunc(l.mu.clients, func(_ Client, b bucket) bool { return b.full.Before(now) })
	}
	own, ok := l.mu.clients[client].take(l.rate.PerClient, now)
	if !ok {
		return l.perClient
	}
	if !renewal {
		total, ok := l.mu.total.take(l.rate.Total, now)
		if !ok {
			return l.total
		}
		l.mu.total = total
	}
	if l.rate.PerClient > 0 {
		l.mu.clients[client] = own
	}
	return nil
}
