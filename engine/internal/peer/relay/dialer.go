// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

const (
	// The pause after an attempt to connect doubles within these bounds.
	minDialPause = 100 * time.Millisecond
	maxDialPause = 6 * time.Second
	// wastedSteps is how many more times the pause of an idle node doubles after a failure that may have cost a handshake. A
	// server that is starting or stopping completes the handshake before it refuses.
	wastedSteps = 3
	// urgentPause limits the pause while an application waits. Between two attempts at one server, the duration of the first
	// is added, so that a server whose handshakes are slow gets fewer of them.
	urgentPause = time.Second
	// dialRound shortens the pause if there are many addresses, so that each has its turn within about this time.
	dialRound = 3 * maxDialPause
	// fewAddresses is how many an idle node treats alike. It allows for five servers and their replacements.
	fewAddresses = 10
	// calmAfter is how long there must be no attempt before the pause starts at its minimum again. A success does not suffice,
	// because an overloaded server accepts some connections and then fails them.
	calmAfter = 2 * maxDialPause
	// dialPatience is how long an attempt holds back a first or urgent attempt at another server. A dead machine does not
	// refuse, and two of them would use up the time that a request waits.
	dialPatience = time.Second
	// After a server has refused because it is busy, the pause is at least minBusyPause, even while an application waits. That
	// quadruples with each further refusal, up to calmAfter.
	minBusyPause = time.Second
	// retryPatience is how long a caller waits for a later attempt before it is told that no server responds.
	retryPatience = 100 * time.Millisecond
)

// A dialer decides when a server that has failed is tried again. An idle node makes one attempt at a time. It is guarded by Relay.mu.
type dialer struct {
	running  int
	attempts int       // since it was last calm
	wasted   int       // those that have failed, although the port was not closed
	refusals int       // those that a busy server has refused
	resume   time.Time // when the pause after the last of them ends
	started  time.Time // of the last attempt
	ended    time.Time // likewise
	share    float64   // of the pause that applies after it
	stranger time.Time // when an address in Relay.mu.strangers was last tried
	alarm    time.Time // the earliest time at which a timer announces a change
}

// jitter returns a random duration between half of d and d.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2) }

// pause returns the time between two attempts, before jitter.
func (d *dialer) pause(addresses int, urgent bool, took time.Duration) time.Duration {
	limit := max(dialRound/time.Duration(addresses), urgentPause+took)
	steps := d.attempts + wastedSteps*d.wasted
	if urgent {
		steps = d.attempts
		limit = urgentPause + took
	}
	return retry.Backoff{Min: minDialPause, Max: min(limit, maxDialPause)}.Delay(steps)
}

// fail records why an attempt has failed. The first attempts at all servers count as one refusal.
func (d *dialer) fail(err error, first bool) {
	switch {
	case errors.Is(err, enrollproto.ErrBusy):
		if time.Now().Before(d.resume) || (first && d.refusals == 1) {
			return
		}
		d.refusals++
		pause := retry.Backoff{Min: minBusyPause, Max: calmAfter}.Delay(2*d.refusals - 1)
		d.resume = time.Now().Add(jitter(pause))
	case !errors.Is(err, sockerr.Refused):
		d.wasted++
	}
}

// dialLocked starts an attempt.
func (r *Relay) dialLocked(l *link) {
	d := &r.mu.dialer
	if d.running == 0 && time.Since(d.ended) >= calmAfter {
		d.attempts = 0
		d.wasted = 0
		d.refusals = 0
	}
	d.running++
	w := &watcher{relay: r, link: l, recheck: make(chan struct{}, 1)}
	w.ctx, w.stop = context.WithCancel(r.Context)
	w.first = l.tried.IsZero()
	l.dialing = w
	l.tried = time.Now()
	d.started = l.tried
	if r.mu.strangers[l.server] {
		d.stranger = l.tried
	}
	go w.run()
}

func (r *Relay) endDialLocked(l *link) {
	d := &r.mu.dialer
	d.running--
	d.attempts++
	d.ended = time.Now()
	l.took = time.Since(l.tried)
	d.share = (1 + rand.Float64()) / 2
	l.dialing = nil
	l.used = d.ended
	r.announceLocked()
}

// exploreLocked connects to a server that has not been tried, and reports whether to wait for that before trying another.
func (r *Relay) exploreLocked(l *link) (wait bool) {
	if l.tried.IsZero() {
		r.dialLocked(l)
	}
	return l.dialing != nil && l.dialing.first && r.notYetLocked(l.tried.Add(dialPatience))
}

// redialLocked tries the unresponsive server that has waited longest among those that are due. It reports whether an attempt
// has just started.
func (r *Relay) redialLocked(servers []string, urgent bool) (started bool) {
	var next *link
	for _, server := range servers {
		switch l := r.linkLocked(server); {
		case l.dialing != nil:
			started = started || urgent && r.notYetLocked(l.tried.Add(retryPatience))
		case l.health != down, !r.dueLocked(l, len(servers), urgent):
		case next == nil, r.precedesLocked(l, next, urgent || len(servers) > fewAddresses):
			next = l
		}
	}
	if next == nil {
		return started
	}
	r.dialLocked(next)
	return urgent && r.notYetLocked(next.tried.Add(retryPatience))
}

// dueLocked reports whether both the pause of the dialer and that of a link are over.
func (r *Relay) dueLocked(l *link, addresses int, urgent bool) bool {
	d := &r.mu.dialer
	pause := func(took time.Duration) time.Duration {
		return time.Duration(d.share * float64(d.pause(addresses, urgent, took)))
	}
	var free time.Time
	switch {
	case urgent && d.running > 0:
		free = d.started.Add(dialPatience)
	case urgent:
		free = d.started.Add(pause(0))
	case d.running > 0:
		return false
	default:
		free = d.ended.Add(pause(0))
	}
	return !r.notYetLocked(d.resume) && !r.notYetLocked(free) && !r.notYetLocked(l.tried.Add(l.took+pause(l.took)))
}

// precedesLocked reports whether a has its turn before b. If turns are scarce, strangers share one, so that their number
// delays no other server.
func (r *Relay) precedesLocked(a, b *link, scarce bool) bool {
	lastTurn := func(l *link) time.Time {
		if scarce && r.mu.strangers[l.server] {
			return r.mu.dialer.stranger
		}
		return l.tried
	}
	return cmp.Or(lastTurn(a).Compare(lastTurn(b)), a.tried.Compare(b.tried)) < 0
}

// notYetLocked reports whether a time lies ahead. If so, a change is announced by then, so that the caller asks again.
func (r *Relay) notYetLocked(at time.Time) bool {
	d, now := &r.mu.dialer, time.Now()
	if !at.After(now) {
		return false
	}
	if at.Before(d.alarm) || !d.alarm.After(now) {
		d.alarm = at
		time.AfterFunc(at.Sub(now), r.announce)
	}
	return true
}
