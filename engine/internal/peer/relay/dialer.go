// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// The pause after an attempt to connect doubles within these bounds.
	minDialPause = 100 * time.Millisecond
	maxDialPause = 6 * time.Second
	// wastedSteps is how many more times the pause of an idle node doubles after a failure that may have cost a handshake. A
	// server that is starting or stopping completes the handshake before it refuses.
	wastedSteps = 3
	// urgentPause limits the pause while an application waits. The duration of the last attempt is added, so that servers
	// whose handshakes are slow get fewer of them.
	urgentPause = time.Second
	// dialRound shortens the pause if there are many addresses, so that each has its turn within about this time.
	dialRound = 3 * maxDialPause
	// calmAfter is how long there must be no attempt before the pause starts at its minimum again. A success does not suffice,
	// because an overloaded server accepts some connections and then fails them.
	calmAfter = 2 * maxDialPause
	// dialPatience is how long the first attempt at a server holds back the first attempt at the next. A dead machine does not
	// refuse, and two of them would use up the time that a request waits.
	dialPatience = time.Second
	// retryPatience is how long a caller waits for a later attempt before it is told that no server responds.
	retryPatience = 100 * time.Millisecond
)

// A dialer decides when a server that has failed is tried again. It allows one attempt at a time. It is guarded by Relay.mu.
type dialer struct {
	running  int
	attempts int           // since it was last calm
	wasted   int           // those that have failed, although the port was not closed
	ended    time.Time     // of the last attempt
	took     time.Duration // its duration
	share    float64       // of the pause that applies after it
	alarm    time.Time     // the earliest time at which a timer announces a change
}

// jitter returns a random duration between half of d and d.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2) }

// pause returns the time between two attempts, before jitter.
func (d *dialer) pause(addresses int, urgent bool) time.Duration {
	limit := max(dialRound/time.Duration(addresses), urgentPause+d.took)
	steps := d.attempts + wastedSteps*d.wasted
	if urgent {
		steps = d.attempts
		limit = urgentPause + d.took
	}
	return retry.Backoff{Min: minDialPause, Max: min(limit, maxDialPause)}.Delay(steps)
}

// dialLocked starts an attempt.
func (r *Relay) dialLocked(l *link) {
	d := &r.mu.dialer
	if d.running == 0 && time.Since(d.ended) >= calmAfter {
		d.attempts = 0
		d.wasted = 0
	}
	d.running++
	w := &watcher{relay: r, link: l, recheck: make(chan struct{}, 1)}
	w.ctx, w.stop = context.WithCancel(r.Context)
	w.first = l.tried.IsZero()
	l.dialing = w
	l.tried = time.Now()
	go w.run()
}

func (r *Relay) endDialLocked(l *link) {
	d := &r.mu.dialer
	d.running--
	d.attempts++
	d.ended = time.Now()
	d.took = time.Since(l.tried)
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

// redialLocked tries the unresponsive server that has waited longest, if an attempt is due. It reports whether an attempt has
// just started.
func (r *Relay) redialLocked(servers []string, urgent bool) (started bool) {
	var next, dialing *link
	for _, server := range servers {
		switch l := r.linkLocked(server); {
		case l.dialing != nil:
			dialing = l
		case l.health == down && (next == nil || l.tried.Before(next.tried)):
			next = l
		}
	}
	if d := &r.mu.dialer; next != nil && d.running == 0 {
		pause := time.Duration(d.share * float64(d.pause(len(servers), urgent)))
		if !r.notYetLocked(d.ended.Add(pause)) {
			r.dialLocked(next)
			dialing = next
		}
	}
	return urgent && dialing != nil && r.notYetLocked(dialing.tried.Add(retryPatience))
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
