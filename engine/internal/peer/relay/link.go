// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// health is what a server can serve. Greater is better.
type health int

const (
	down       health = iota
	leaderless        // it can serve stale reads
	notReady          // it is starting, lagging, draining, diverged or slow, another partition has no leader, or requests do not reach it
	ready
)

// String implements fmt.Stringer.
func (h health) String() string {
	return [...]string{"unresponsive", "without a leader", "not ready", "ready"}[h]
}

const (
	// probeTimeout is how long a server may stay silent after a probe.
	probeTimeout = 2 * time.Second
	// recheckInterval is the shortest time between two probes of a server.
	recheckInterval = 200 * time.Millisecond
	// unnoticedFor is how long a silent server is presumed to have failed before it counts as down. If only the way to it is cut,
	// the end of its stream of statuses still arrives, and delays that verdict by up to probeTimeout.
	unnoticedFor = 3 * time.Second
	// downTTL is how long a failure is remembered after the link was last needed.
	downTTL = 10 * time.Second
	// electionGrace is the longest time for which an idle node stays with a server that has lost its leader. Most elections are
	// over sooner, and would otherwise make the whole fleet connect to every server.
	electionGrace = 1800 * time.Millisecond
)

var errLargePackets = errors.New("large packets are lost, although small ones arrive")

// A verdict is what a watcher has found out about its server.
type verdict struct {
	health  health
	pathErr error       // why requests do not reach a server that responds, or nil
	peers   []string    // its raft configuration, or nil
	conn    *connection // on which it was asked to push its status; nil if it is polled
	pushes  bool        // a status has arrived on conn
}

// A link is all that the relay knows about one server. Requests, views, tokens and the node's readiness read the same one.
// It is guarded by Relay.mu.
type link struct {
	verdict
	server string

	watcher *watcher // keeps the verdict current. Invariant: without one, the health is down.
	dialing *watcher // has not reported yet, and then replaces watcher

	tried     time.Time     // when the last attempt to connect started; zero before the first
	took      time.Duration // the duration of the last attempt that has ended
	answered  time.Time     // when the server last reported its health
	responded time.Time     // when the latest request that it has served was sent
	grace     time.Time     // when electionGrace ends
	suspect   bool          // a request has failed since the last report

	used    time.Time // when it was last considered for a request
	waiting int       // slow requests in flight
}

// preference is the health by which servers are chosen. A failed request does not affect the others in flight.
func (l *link) preference() health {
	if l.suspect {
		return min(l.health, notReady)
	}
	return l.health
}

// linkLocked returns the link to a server, and marks it as used. It does not connect.
func (r *Relay) linkLocked(server string) *link {
	l := r.mu.links[server]
	if l == nil || forgotten(server, l) {
		if r.mu.links == nil {
			r.mu.links = map[string]*link{}
		}
		maps.DeleteFunc(r.mu.links, forgotten)
		l = &link{server: server}
		r.mu.links[server] = l
	}
	l.used = time.Now()
	return l
}

func forgotten(_ string, l *link) bool {
	return l.watcher == nil && l.dialing == nil && l.waiting == 0 && time.Since(l.used) >= downTTL
}

// neededLocked reports whether a link is to stay open. While its server is not ready, a client node keeps all that it has, so
// that it learns of a recovery without connecting again.
func (r *Relay) neededLocked(l *link) bool {
	if l.waiting > 0 || time.Since(l.used) < unusedAfter {
		return true
	}
	current := r.mu.links[r.mu.current]
	return r.mu.permanent && (current == nil || current == l || current.health != ready)
}

// Changed returns a channel that is closed when a verdict or the list of servers changes, or when another attempt to connect is
// due. Call it before the method whose result is to be followed.
func (r *Relay) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changedLocked()
}

func (r *Relay) changedLocked() <-chan struct{} {
	if r.mu.changed == nil {
		r.mu.changed = make(chan struct{})
	}
	return r.mu.changed
}

func (r *Relay) announce() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.announceLocked()
}

func (r *Relay) announceLocked() {
	if r.mu.changed != nil {
		close(r.mu.changed)
		r.mu.changed = nil
	}
}

// verdictOf returns the verdict on a server, without connecting to it.
func (r *Relay) verdictOf(server string) verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.mu.links[server]; l != nil {
		return l.verdict
	}
	return verdict{}
}

// heardAt returns a recent time at which a server has certainly worked.
func (r *Relay) heardAt(server string) time.Time {
	presumed := r.aliveAt(server).Add(-pingAfter) // aliveAt forgives that much silence
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.linkLocked(server)
	return slices.MaxFunc([]time.Time{presumed, l.answered, l.responded}, time.Time.Compare)
}

// aliveAt returns the latest time at which a server is presumed to have worked.
func (r *Relay) aliveAt(server string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.linkLocked(server)
	silence := min(time.Since(l.answered), time.Since(l.responded))
	if l.conn != nil {
		silence = min(silence, l.conn.silence())
	}
	ago := max(silence-pingAfter, 0)
	if l.health == down && l.watcher != nil {
		ago = max(ago, unnoticedFor)
	}
	return time.Now().Add(-ago)
}

// keep keeps the link to a server open until release is called.
func (r *Relay) keep(server string) (release func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.linkLocked(server)
	l.waiting++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		l.waiting--
	}
}

// distrust makes new requests prefer other servers until the next report of one that failed a request.
func (r *Relay) distrust(server string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.mu.links[server]; l != nil && l.health == ready {
		l.suspect = true
		l.watcher.wake()
	}
}

// Recheck probes all servers that are in use. Call it when Transport has begun to reject some of them.
func (r *Relay) Recheck() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.mu.links {
		if l.watcher != nil {
			l.watcher.wake()
		}
		if l.dialing != nil { // it may have sent its first request already
			l.dialing.wake()
		}
	}
}

// markResponded records that a server has served a request that was sent at a time.
func (r *Relay) markResponded(server string, sent time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.mu.links[server]; l != nil && sent.After(l.responded) {
		l.responded = sent
	}
}

// setLocked replaces the verdict of a link.
func (r *Relay) setLocked(l *link, v verdict) {
	if l.suspect || v.health != l.health || !slices.Equal(v.peers, l.peers) {
		r.announceLocked()
	}
	if v.health == leaderless && l.health > leaderless {
		l.grace = time.Now().Add(jitter(electionGrace))
	}
	l.verdict = v
	l.suspect = false
}

// A watcher is the goroutine that connects to a server, and reports on it until that fails or the link is no longer needed.
type watcher struct {
	relay   *Relay
	link    *link
	first   bool // its server has not been tried recently
	ctx     context.Context
	stop    context.CancelFunc
	recheck chan struct{} // asks for a probe; depth 1; never closed
}

func (w *watcher) wake() {
	select {
	case w.recheck <- struct{}{}:
	default:
	}
}

func (w *watcher) run() {
	defer w.stop()
	err := w.watch()
	if w.ctx.Err() == nil {
		w.relay.Logger.Debug("the link to a server has failed", "server", w.link.server, "error", err)
		// The other connections to it are probably dead too, and each would cost a timeout after the server returns.
		if t, ok := w.relay.Transport.(interface{ CloseIdleConnections() }); ok && w.snapshot().health != down {
			t.CloseIdleConnections()
		}
	}
	w.end(err)
}

// watch returns why the server is down.
func (w *watcher) watch() error {
	for {
		if err := w.follow(); !errors.Is(err, errNoStatus) {
			return err
		}
		if err := w.poll(); err != nil {
			return err
		}
	}
}

// snapshot returns a copy of the link.
func (w *watcher) snapshot() link {
	w.relay.mu.Lock()
	defer w.relay.mu.Unlock()
	return *w.link
}

// report sets the verdict. If a silent server responds again before a new connection does, the old connection stays.
func (w *watcher) report(v verdict) {
	r, l := w.relay, w.link
	if w.snapshot().health != v.health {
		r.Logger.Debug("server health changed", "server", l.server, "health", v.health)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case w.ctx.Err() != nil:
		return
	case l.dialing == w:
		if l.watcher != nil {
			l.watcher.stop()
		}
		l.watcher = w
		r.endDialLocked(l)
	case l.dialing != nil && v.health != down:
		l.dialing.stop()
	}
	if v.health != down {
		l.answered = time.Now()
	}
	r.setLocked(l, v)
}

// end records that the watcher has exited.
func (w *watcher) end(err error) {
	r, l := w.relay, w.link
	r.mu.Lock()
	defer r.mu.Unlock()
	switch w {
	case l.dialing:
		r.mu.dialer.fail(err, w.first)
		r.endDialLocked(l)
	case l.watcher:
		l.watcher = nil
		r.setLocked(l, verdict{pathErr: l.pathErr, conn: l.conn})
	default:
		return
	}
	// Only this diagnosis stands, because the handshake of a new connection has large packets too.
	if !errors.Is(l.pathErr, errLargePackets) || errors.Is(err, sockerr.Refused) {
		l.pathErr = nil
	}
}

// stopIfUnused stops the watcher of a link that is no longer needed.
func (w *watcher) stopIfUnused() {
	r, l := w.relay, w.link
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.watcher != w || l.dialing != nil || r.neededLocked(l) {
		return
	}
	w.stop()
	if l.health != down { // it has not failed, so the next request connects without a pause
		delete(r.mu.links, l.server)
	}
}
