// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// The pause between two attempts to connect doubles within these bounds.
	minPause = 50 * time.Millisecond
	maxPause = time.Second
	// urgentAfter is the time without a leader that still leaves a few attempts to connect before waiting reads fail.
	urgentAfter = minLeaderLoss - 2*maxPause
	// linkTimeout closes a connection on which nothing arrives.
	linkTimeout = 6 * time.Second
	// unchosenTicks is how long a link stays with a server that the relay no longer chooses, if no other is ready. The delay
	// keeps an election from moving every node.
	unchosenTicks = 3
	// replacedAfter is how long the leader must confirm an earlier position than that of the views before they are discarded.
	// For a moment that is normal, because a follower can apply an entry before the leader does.
	replacedAfter = 3 * time.Second
)

var (
	errNoServer = errors.New("no server responds")
	errSilent   = errors.New("the server does not respond")
	errMoved    = errors.New("the node no longer uses this server")
)

// A connector opens one link after another.
type connector struct {
	store   *Store
	version uint64 // the last Content.Version
}

func (c *connector) run(ctx context.Context) {
	s := c.store
	for pause := minPause; ctx.Err() == nil; {
		l := &link{connector: c, streams: map[uint64]*stream{}}
		err := l.run(ctx)
		s.mu.Lock()
		s.mu.server, s.mu.requests = "", nil
		s.mu.keys.served = false
		if ctx.Err() == nil && !l.worked {
			s.mu.down = true
		}
		if time.Since(l.rested) < 2*tick && !errors.Is(err, errMoved) { // the server closed the link, so its failure is recent
			s.mu.presumed = l.rested
		}
		if errors.Is(err, viewproto.ErrRefused) {
			s.mu.refused = time.Now().Add(refusalTime)
			s.removeAllLocked()
		}
		broadcast(&s.mu.progress)
		s.mu.Unlock()
		if errors.Is(err, viewproto.ErrMalformed) {
			s.cfg.Logger.Warn("closed the connection that updates the views; requests are relayed if this continues", "server", l.server, "error", err)
		} else if ctx.Err() == nil {
			s.cfg.Logger.Debug("the views are not being updated", "server", l.server, "error", err)
		}
		if pause = min(2*pause, maxPause); l.worked {
			pause = minPause
		}
		retry.Sleep(ctx, pause/2+rand.N(pause/2))
	}
}

// A link is one connection, with three goroutines: one receives updates, one sends requests, and the caller of run watches
// the server. The receiver owns the fields below received.
type link struct {
	*connector

	server   string
	conn     io.ReadWriteCloser
	carrier  *relay.Carrier
	rested   time.Time    // when the sender last omitted a ping
	received atomic.Int64 // when bytes last arrived or a ping was omitted, as a duration since Store.epoch

	streams map[uint64]*stream
	// held are the lists that the subscriptions of joined have named, until the server has responded to those.
	held   map[viewproto.Digest]*Content
	joined bool      // the server has reached the position of the views, and they are subscribed
	since  uint64    // Store.mu.sent at that time: later pings follow the subscriptions
	worked bool      // the server has acknowledged one of those
	behind time.Time // when the leader first confirmed an earlier position
}

func (l *link) run(ctx context.Context) (err error) {
	s := l.store
	l.server, _ = s.choose(ctx)
	if l.server == "" {
		return errNoServer
	}
	var dial context.Context
	dial, l.carrier = relay.WithCarrier(ctx)
	if l.conn, err = s.cfg.Servers.Dial(dial, l.server); err != nil {
		return err
	}
	l.received.Store(int64(time.Since(s.epoch)))
	ctx, fail := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { fail(l.receive()) })
	wg.Go(func() { fail(l.sendRequests(ctx)) })
	fail(l.watch(ctx))
	_ = l.conn.Close() // it interrupts the receiver and the sender
	wg.Wait()
	return context.Cause(ctx)
}

// choose is Servers.Choose. It hurries the relay's dialer only when waiting reads are about to fail.
func (s *Store) choose(ctx context.Context) (server string, ready bool) {
	s.mu.Lock()
	urgent := s.mu.watching > 0 && min(time.Since(s.mu.contact), time.Since(s.mu.presumed)) > urgentAfter
	s.mu.Unlock()
	if !urgent {
		ctx = relay.InBackground(ctx)
	}
	return s.cfg.Servers.Choose(ctx)
}

// watch returns why the link is to be closed. It follows the relay, which spreads the nodes over the servers, and
// rejects those that a recovery has abandoned. Such a server can still confirm barriers.
func (l *link) watch(ctx context.Context) error {
	s, unchosen := l.store, 0
	for retry.Sleep(ctx, s.untilTick()) {
		if time.Since(s.epoch)-time.Duration(l.received.Load()) >= linkTimeout {
			return errSilent
		}
		server, ready := s.choose(ctx)
		if unchosen++; server == l.server {
			unchosen = 0
		} else if ready || unchosen >= unchosenTicks {
			return errMoved
		}
	}
	return ctx.Err()
}

func (l *link) sendRequests(ctx context.Context) error {
	s, to := l.store, bufio.NewWriterSize(l.conn, 2<<10)
	ticker := time.NewTimer(s.untilTick())
	defer ticker.Stop()
	for lastBarrier := uint64(0); ; {
		periodic := false
		select {
		case <-s.send:
		case <-ticker.C:
			periodic = true
			ticker.Reset(s.untilTick())
		case <-ctx.Done():
			return ctx.Err()
		}
		ready := periodic && s.cfg.Servers.Ready()
		alive := ready && l.carrier.Alive()
		s.mu.Lock()
		if ready && l.restLocked(alive) {
			periodic = false
		}
		requests := s.mu.requests
		// A server does not repeat a barrier that has failed, so the node does while a read waits for one.
		barrier := s.mu.barrier || periodic && (s.mu.barrierSoon || s.mu.confirming > 0 || s.mu.server == "")
		keyBarrier := s.mu.keys.barrier || periodic && s.mu.keys.confirming > 0
		// A barrier replaces the periodic ping, unless the last one shows that the server waits for a leader.
		if s.mu.ping || periodic && (!barrier || lastBarrier > s.mu.confirmed) {
			requests = append(requests, viewproto.Request{Op: viewproto.Ping, ID: s.numberLocked()})
		}
		if barrier {
			lastBarrier, s.mu.barrierSoon = s.numberLocked(), false
			requests = append(requests, viewproto.Request{Op: viewproto.Barrier, ID: lastBarrier})
		}
		if s.mu.keys.served && (keyBarrier || (barrier && s.mu.server == "")) {
			requests = append(requests, viewproto.Request{Op: viewproto.KeyBarrier, ID: s.numberLocked()})
		}
		s.mu.keys.barrier = false
		s.mu.requests, s.mu.ping, s.mu.barrier = nil, false, false
		s.mu.Unlock()
		for i := range requests {
			viewproto.WriteRequest(to, &requests[i])
		}
		if err := to.Flush(); err != nil {
			return err
		}
	}
}

// restLocked reports whether a periodic ping can be omitted, and records that. Servers send changes without being asked, so
// such a ping only bounds the age of the views and detects a silent failure. alive means that the relay's keep-alives do the latter.
func (l *link) restLocked(alive bool) bool {
	s, now := l.store, time.Now()
	rest := restInterval
	if alive && s.mu.watching == 0 && now.Sub(s.mu.cachedRead) >= idleTime {
		rest = longRest
	}
	awaited := s.mu.barrierSoon || s.mu.confirming > 0 || s.mu.keys.confirming > 0 || s.mu.synced != s.mu.sent
	leaderless := !s.mu.knownLeader || closed(s.mu.noLeader)
	if s.cfg.DenyWhenDown || s.mu.server == "" || awaited || leaderless || now.Sub(s.mu.contact) >= rest-tick/2 {
		return false
	}
	// A silent failure can have started at any time of the last restInterval. Counting all of that as a loss of the leader would
	// fail waiting reads during an election, and counting none of it would fail them too late.
	l.rested, s.mu.heard, s.mu.presumed = now, now, now.Add(-restInterval/2)
	l.received.Store(int64(now.Sub(s.epoch)))
	return true
}

// numberLocked returns the number of a ping or barrier that is sent now.
func (s *Store) numberLocked() uint64 {
	s.mu.sent = s.clockLocked() + 1
	return s.mu.sent
}

// sentAt returns when a ping or barrier was sent.
func (s *Store) sentAt(number uint64) time.Time {
	return s.epoch.Add(min(time.Duration(number)*time.Microsecond, time.Since(s.epoch))) // checked against Store.mu.sent
}

// Read implements io.Reader.
func (l *link) Read(b []byte) (int, error) {
	n, err := l.conn.Read(b)
	l.received.Store(int64(time.Since(l.store.epoch)))
	return n, err
}

func (l *link) receive() error {
	for from := bufio.NewReaderSize(l, 2<<10); ; {
		u, err := viewproto.ReadUpdate(from)
		switch {
		case err != nil:
		case l.joined:
			err = l.apply(u)
		default:
			l.join(u)
		}
		if err != nil {
			return err
		}
	}
}

// join subscribes to all views, once the server has applied what they reflect.
func (l *link) join(u *viewproto.Update) {
	s := l.store
	s.mu.Lock()
	defer s.mu.Unlock()
	defer broadcast(&s.mu.progress)
	s.mu.keys.served = true
	reached := u.Position.Reached(s.mu.floor)
	confirmed := u.Confirmed
	if u.Keys.Position < s.mu.keys.floor {
		reached = false
		confirmed = min(confirmed, u.Keys.Confirmed)
	}
	if !reached {
		if confirmed > 0 && l.behind.IsZero() {
			l.behind = time.Now()
		}
		if confirmed == 0 || s.sentAt(confirmed).Sub(l.behind) < replacedAfter {
			s.mu.down = true
			return
		}
		s.cfg.Logger.Warn("discarding all views: the cluster no longer has the changes that they reflect, as after a recovery", "server", l.server)
		s.removeAllLocked()
		s.mu.keys.floor = 0
	}
	l.joined, l.since, l.held = true, s.mu.sent, map[viewproto.Digest]*Content{}
	s.mu.server, s.mu.floor, s.mu.down, s.mu.heard = l.server, u.Position, false, time.Now()
	for _, v := range s.mu.byID {
		r := viewproto.Request{Op: viewproto.Subscribe, ID: v.id, Topic: v.key.topic, Secret: v.key.secret}
		if v.stream != nil {
			r.Have = v.stream.content.Digest
			l.held[r.Have] = v.stream.content
		}
		s.requestLocked(r)
	}
	s.mu.ping, s.mu.barrier = true, s.mu.confirming > 0
	s.mu.keys.barrier = s.mu.keys.confirming > 0
	signal(s.send)
}

// apply applies an update as a whole, or not at all.
func (l *link) apply(u *viewproto.Update) error {
	s := l.store
	changes := slices.Concat(u.Changes, u.Keys.Changes)
	contents := make(map[uint64]*Content, len(changes)) // by stream
	for i := range changes {
		content, err := l.decode(&changes[i], i >= len(u.Changes))
		if err != nil {
			return err
		}
		contents[changes[i].Stream] = content
	}
	for _, g := range u.Grants {
		if l.streams[g.Stream] == nil && contents[g.Stream] == nil {
			return fmt.Errorf("%w: stream %d does not exist", viewproto.ErrMalformed, g.Stream)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if max(u.Pong, u.Confirmed) > s.mu.sent || !u.Position.Reached(s.mu.floor) {
		return fmt.Errorf("%w: an update is out of order", viewproto.ErrMalformed)
	}
	if err := s.checkClockLocked(u); err != nil {
		return err
	}
	for i := range changes {
		c := &changes[i]
		if l.streams[c.Stream] == nil {
			l.streams[c.Stream] = &stream{changed: make(chan struct{})}
		}
		changed := l.streams[c.Stream]
		changed.content, changed.index = contents[c.Stream], c.Index
		broadcast(&changed.changed)
	}
	for _, g := range u.Grants {
		if v := s.mu.byID[g.Subscription]; v != nil { // it may have been discarded
			s.grantLocked(v, l.streams[g.Stream], g)
		}
	}
	for _, id := range u.Ended {
		if v := s.mu.byID[id]; v != nil {
			s.endLocked(v)
		}
	}
	for _, id := range u.Closed {
		delete(l.streams, id)
	}
	l.acknowledgeLocked(u)
	l.acknowledgeKeysLocked(u)
	broadcast(&s.mu.progress)
	return nil
}

// acknowledgeLocked records how recent the views are after an update.
func (l *link) acknowledgeLocked(u *viewproto.Update) {
	s, now := l.store, time.Now()
	s.mu.floor, s.mu.heard, s.mu.knownLeader = u.Position, now, u.KnownLeader
	contact := func(at time.Time) {
		if at.After(s.mu.contact) {
			s.mu.contact = at
		}
	}
	if u.Pong > l.since {
		l.worked, l.held, s.mu.synced = true, nil, u.Pong
		contact(s.sentAt(u.Pong).Add(-u.LastContact))
	}
	if u.Confirmed > l.since {
		s.mu.confirmed = u.Confirmed
		contact(s.sentAt(u.Confirmed))
	}
	s.checkContactLocked(now)
}

// decode returns the content of a stream after a change.
func (l *link) decode(c *viewproto.Change, ofKeys bool) (_ *Content, err error) {
	old := &Content{List: viewproto.Empty, Keys: viewproto.NoKeys, Key: strconv.FormatUint(l.version+1, 10)}
	if known := l.streams[c.Stream]; known != nil {
		old = known.content
		if old.Digest == c.Digest {
			return old, nil
		}
	}
	l.version++
	next := &Content{List: viewproto.Empty, Keys: viewproto.NoKeys, Digest: c.Digest, Key: old.Key, Version: l.version}
	switch held := l.held[c.Digest]; {
	case l.store.cfg.Discard:
		return next, nil
	case len(c.Delta) > 0 && ofKeys:
		next.Keys, err = viewproto.ApplyKeys(old.Keys, c.Delta)
	case len(c.Delta) > 0:
		next.List, err = viewproto.Apply(old.List, c.Delta)
	case held != nil:
		next.List = held.List
		next.Keys = held.Keys
	}
	if err != nil {
		return nil, err
	}
	digest := next.List.Digest
	if ofKeys {
		digest = next.Keys.Digest
	}
	if digest != c.Digest {
		return nil, fmt.Errorf("%w: the content of stream %d differs from the server's", viewproto.ErrMalformed, c.Stream)
	}
	return next, nil
}
