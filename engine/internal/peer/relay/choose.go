// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

type backgroundKey struct{}

// InBackground returns the context for calls that no application waits for. They do not shorten the dialer's pauses, and a request
// that needs a leader is not sent to a server without one.
func InBackground(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

func isUrgent(ctx context.Context) bool { return ctx.Value(backgroundKey{}) == nil }

// Ready reports whether some server is ready.
func (r *Relay) Ready(ctx context.Context) bool {
	_, h := r.choose(ctx, nil)
	return h == ready
}

// Current returns the server that the next request would be sent to, or the empty string if none responds.
func (r *Relay) Current(ctx context.Context) (server string, isReady bool) {
	server, h := r.choose(ctx, nil)
	return server, h == ready
}

// Reach reports whether any server responds, and whether one knows a leader of the default partition, even if it is not ready.
func (r *Relay) Reach(ctx context.Context) (responds, hasLeader bool) {
	_, h := r.choose(ctx, nil)
	return h > down, h > leaderless
}

// Hurry looks for a ready server as an urgent request would, but does not block. Requests in the background then use it too.
// It reports whether the search is incomplete: a silent server has held back another, which has not failed since a time.
func (r *Relay) Hurry(since time.Time) (searching bool) {
	if _, h, _ := r.pick(nil, true); h == ready {
		return true // until Members.Ready agrees
	}
	servers := r.Servers()
	r.mu.Lock()
	defer r.mu.Unlock()
	var silent, untested bool
	for _, server := range servers {
		l := r.linkLocked(server)
		switch {
		case l.health != down:
		case l.dialing == nil:
			untested = untested || l.tried.Before(since)
		case time.Since(l.tried) < dialPatience:
			untested = true
		default:
			silent = true
		}
	}
	return silent && untested
}

// choose is pick, but waits for a pending attempt, for at most probeTimeout.
func (r *Relay) choose(ctx context.Context, excluded []string) (string, health) {
	for deadline := time.Now().Add(probeTimeout); ; {
		changed := r.Changed()
		server, h, pending := r.pick(excluded, isUrgent(ctx))
		left := time.Until(deadline)
		if !pending || left <= 0 || !retry.SleepOrWake(ctx, left, changed) {
			return server, h
		}
	}
}

// pick returns the healthiest server that is not excluded. It stays with one server for as long as that is ready, and otherwise
// has the dialer look for a better one. pending means that an attempt may soon find one.
func (r *Relay) pick(excluded []string, urgent bool) (server string, best health, pending bool) {
	all := r.Servers()
	servers := slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(excluded, s) })
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(servers, r.mu.current); i > 0 {
		copy(servers[1:], servers[:i])
		servers[0] = r.mu.current
	}
	patient := false // an election may be in progress
	for _, s := range servers {
		l := r.linkLocked(s)
		if !patient && !pending {
			pending = r.exploreLocked(l)
		}
		if l.preference() > best {
			server, best = s, l.preference()
		}
		if best == ready {
			if !pending {
				r.useLocked(server)
			}
			return server, best, pending
		}
		if !urgent && l.health == leaderless && r.notYetLocked(l.grace) {
			patient = true
		}
	}
	if patient || pending {
		return server, best, pending
	}
	started := r.redialLocked(slices.Concat(all, r.mu.candidates), urgent)
	return server, best, started && best == down
}

// useLocked makes a server the current one.
func (r *Relay) useLocked(server string) {
	if r.mu.current != server {
		r.mu.current = server
		r.announceLocked()
	}
}
