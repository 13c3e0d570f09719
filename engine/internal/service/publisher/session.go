// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

const (
	// timeout closes a connection whose client node sends no ping, or stops reading an update.
	timeout = 30 * time.Second
	// maxPendingBytes limits the requests that wait while an update is written. Further ones are not read until then.
	maxPendingBytes = 1 << 20
	// maxAttempts limits how often changes of permissions restart an update, so that a stream of them cannot hold back a
	// revocation. The next update then corrects the indexes.
	maxAttempts = 4
)

// The memory that a client node is charged for, in addition to names and secrets. Instances are shared, and not charged.
const (
	sessionBytes         = 24 << 10 // two goroutines and their buffers
	requestBytes         = 192      // with the spare capacity of the queue
	subscriptionBytes    = 1 << 10  // with a feed and a topic of its own
	keySubscriptionBytes = 2 << 10  // likewise
)

var errEvicted = errors.New("the server is short of memory, and this client node holds the most")

// A session serves one connection, with three goroutines: one reads requests, one waits for the leader on behalf of barriers,
// and the caller of run writes updates. Only the last uses the fields below mu.
type session struct {
	publisher *Publisher
	conn      Conn
	node      string
	holding   *budget.Holding
	// wake makes the writer look for something to send, and barrier makes the leader be read. Depth 1; never closed.
	wake, barrier chan struct{}
	// drained tells the reader that the writer has taken the pending requests. Depth 1; never closed.
	drained chan struct{}

	mu struct {
		sync.Mutex
		pending                  []viewproto.Request // about subscriptions
		pong, barrier, confirmed uint64
		keysConfirmed            uint64
		clock                    nodeClock
		pendingBytes, charged    int64
		refused                  bool // the ledger has refused the last pending request
	}

	feeds         map[viewproto.Topic]*feed
	subscriptions map[uint64]*feed
	dirty         []*feed // the feeds that the next update publishes
	keys          keyFeeds
	lastStream    uint64
	position      uint64    // the catalog's index when the feeds were last compared with it
	rules         rules     // under which the tokens were last checked
	expires       time.Time // no token expires earlier; zero if none expires
	tokens        tokens
}

// rules identifies all that decides what a token may read, except the time and its own policies.
type rules struct {
	settings   uint64
	on, allows bool
}

func newSession(p *Publisher, conn Conn) *session {
	return &session{
		publisher: p, conn: conn, wake: make(chan struct{}, 1), barrier: make(chan struct{}, 1), drained: make(chan struct{}, 1),
		feeds: map[viewproto.Topic]*feed{}, subscriptions: map[uint64]*feed{},
		keys: keyFeeds{subscriptions: map[uint64]*keySubscription{}, feeds: map[keyScope]*keyFeed{}},
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (s *session) wakeUp() { signal(s.wake) }

func (s *session) run(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { fail(s.read(ctx)) })
	wg.Go(func() { s.confirm(ctx) })
	context.AfterFunc(ctx, func() { _ = s.conn.Close() }) // it interrupts the reader and the writer
	fail(s.write(ctx))
	wg.Wait()
	return context.Cause(ctx)
}

func (s *session) read(ctx context.Context) error {
	from := bufio.NewReaderSize(s.conn, 512)
	for wake := false; ; {
		if from.Buffered() == 0 { // requests that arrive together get one update
			if wake {
				s.wakeUp()
			}
			wake = false
			_ = s.conn.SetReadDeadline(time.Now().Add(timeout)) // the read reports a broken connection
		}
		r, err := viewproto.ReadRequest(from)
		if err == nil {
			err = s.receive(&r)
		}
		if err != nil {
			return err
		}
		wake = wake || r.Op == viewproto.Subscribe || r.Op == viewproto.Unsubscribe || r.Op == viewproto.Ping
		for s.backlogged() {
			s.wakeUp()
			select {
			case <-s.drained:
				_ = s.conn.SetReadDeadline(time.Now().Add(timeout))
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
}

func (s *session) backlogged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.refused || s.mu.pendingBytes >= maxPendingBytes
}

// chargeLocked changes what the client node is charged for. Only an increase can fail.
func (s *session) chargeLocked(bytes int64) error {
	if err := s.holding.Resize(budget.Cost{Bytes: sessionBytes + s.mu.charged + bytes}); err != nil && bytes > 0 {
		return err
	}
	s.mu.charged += bytes
	return nil
}

func (s *session) charge(bytes int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chargeLocked(bytes)
}

func subscriptionCost(name viewproto.Topic) int64 {
	if name.Kind.HasKeys() {
		return int64(keySubscriptionBytes + 2*len(name.Name))
	}
	return int64(subscriptionBytes + len(name.Name))
}

func (s *session) receive(r *viewproto.Request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r.Op {
	case viewproto.Ping:
		s.mu.clock = nodeClock{r.ID, time.Now()}
		s.mu.pong = max(s.mu.pong, r.ID)
	case viewproto.KeyBarrier:
		s.mu.clock = nodeClock{r.ID, time.Now()}
		s.mu.pong = max(s.mu.pong, r.ID)
		s.publisher.keys.rounds.add(s)
	case viewproto.Barrier:
		s.mu.clock = nodeClock{r.ID, time.Now()}
		s.mu.barrier = max(s.mu.barrier, r.ID)
		signal(s.barrier)
	default:
		bytes := int64(requestBytes + len(r.Topic.Name) + len(r.Secret))
		if s.chargeLocked(bytes) != nil { // the session must still be able to unsubscribe
			s.mu.refused = true
		} else {
			s.mu.pendingBytes += bytes
		}
		s.mu.pending = append(s.mu.pending, *r)
	}
	return nil
}

// confirm brings the local state up to the leader's for each barrier. Barriers that arrive meanwhile share the next read.
func (s *session) confirm(ctx context.Context) {
	for {
		select {
		case <-s.barrier:
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		number := s.mu.barrier
		s.mu.Unlock()
		_, _, err := s.publisher.cfg.Replica.Catalog(ctx, contract.Default)
		s.mu.Lock()
		if s.mu.pong = max(s.mu.pong, number); err == nil {
			s.mu.confirmed = number
		}
		s.mu.Unlock()
		s.wakeUp()
	}
}

// An acknowledgement is what makes an update without changes worth sending.
type acknowledgement struct{ pong, confirmed, keysConfirmed uint64 }

func (s *session) write(ctx context.Context) error {
	to := bufio.NewWriterSize(progressWriter{s.conn}, 2<<10)
	var sent acknowledgement
	for first := true; ; first = false {
		u, err := s.update(ctx)
		if err != nil {
			return err
		}
		next := acknowledgement{pong: u.Pong, confirmed: u.Confirmed, keysConfirmed: u.Keys.Confirmed}
		changes := len(u.Changes) + len(u.Keys.Changes)
		if first || next != sent || changes+len(u.Grants)+len(u.Ended)+len(u.Closed) > 0 {
			sent = next
			viewproto.WriteUpdate(to, u)
			if err := to.Flush(); err != nil {
				return err
			}
			s.keys.sending = nil
			if changes > 0 {
				s.publisher.updates.Add(float64(changes))
			}
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// update returns what the client node lacks. The order of its steps matters: the state must be read after the requests
// that it acknowledges, and the tokens must be checked in a state that is at least as recent as the instances and keys.
func (s *session) update(ctx context.Context) (*viewproto.Update, error) {
	p := s.publisher
	s.mu.Lock()
	u, requests := &viewproto.Update{Pong: s.mu.pong, Confirmed: s.mu.confirmed}, s.mu.pending
	u.Keys = viewproto.KeyUpdate{Confirmed: s.mu.keysConfirmed, Applied: p.keys.rounds.applied.Load()}
	_ = s.chargeLocked(-s.mu.pendingBytes)
	s.mu.pending, s.mu.pendingBytes, s.mu.refused = nil, 0, false
	s.mu.Unlock()
	signal(s.drained)
	for i := range requests {
		if err := s.apply(ctx, &requests[i], u); err != nil {
			return nil, err
		}
	}

	var recheck bool
	for attempt := 1; ; attempt++ {
		permissions := p.cfg.Replica.State().Keyspace().PermissionsIndex()
		err := s.readVersions(ctx, u)
		if err != nil {
			return nil, err
		}
		if s.checkTokens(ctx, u) {
			recheck = true
		}
		// A change of permissions raises every index. The instances that it hides or reveals must not be sent with the old one.
		if permissions == p.cfg.Replica.State().Keyspace().PermissionsIndex() {
			break
		}
		if attempt == maxAttempts {
			s.wakeUp()
			break
		}
	}
	for _, f := range s.dirty {
		f.publish(u, &s.lastStream)
		if len(f.subscriptions) == 0 {
			delete(s.feeds, f.topic.name)
		}
	}
	s.dirty = nil
	s.publishKeys(ctx, recheck, u)
	u.Keys.Position = p.cfg.Replica.State().Keyspace().Index("")
	c := p.catalog()
	u.Position = viewproto.Position{Catalog: c.Index(catalogQuery), Settings: c.Settings().Index}
	return u, nil
}

func (s *session) markDirty(f *feed) {
	if !f.dirty {
		f.dirty = true
		s.dirty = append(s.dirty, f)
	}
}

// readVersions gives the feeds their newest versions. While the catalog is unchanged, it visits only the dirty ones.
func (s *session) readVersions(ctx context.Context, u *viewproto.Update) error {
	p := s.publisher
	c, meta, err := p.cfg.Replica.Catalog(ctx, contract.Stale)
	if err != nil {
		return err
	}
	u.KnownLeader = meta.KnownLeader
	u.LastContact = meta.LastContact
	if c.Index(catalogQuery) != s.position {
		s.position = c.Index(catalogQuery)
		for _, f := range s.feeds {
			if f.topic.at(c) != f.version {
				s.markDirty(f)
			}
		}
	}
	for _, f := range s.dirty {
		f.version = f.topic.at(c)
	}
	if len(s.keys.feeds) > 0 {
		p.keys.collect(&s.keys)
	}
	return p.cfg.Closed()
}

// checkTokens authorizes the subscriptions to the catalog after readVersions, and reports whether it had to check all of them.
func (s *session) checkTokens(ctx context.Context, u *viewproto.Update) (all bool) {
	access := s.publisher.cfg.Access
	c := s.publisher.catalog()
	now := rules{settings: c.Settings().Index}
	now.on, now.allows = access.On()
	outdated := s.tokens.outdated(ctx, access, c)
	all = outdated || now != s.rules || (!s.expires.IsZero() && !time.Now().Before(s.expires))
	if all {
		s.tokens.reset()
		s.rules = now
		s.expires = time.Time{}
		for _, f := range s.feeds {
			s.markDirty(f)
		}
	}
	for _, f := range s.dirty {
		s.authorize(ctx, f, all, u)
	}
	return all
}

// apply executes a request about a subscription, which the server may have ended meanwhile.
func (s *session) apply(ctx context.Context, r *viewproto.Request, u *viewproto.Update) error {
	f := s.subscriptions[r.ID]
	toKeys := s.keys.subscriptions[r.ID]
	switch {
	case r.Op == viewproto.Subscribe && (f != nil || toKeys != nil):
		return fmt.Errorf("%w: subscription %d exists", viewproto.ErrMalformed, r.ID)
	case r.Op == viewproto.Subscribe:
		if !s.subscribe(ctx, r) {
			u.Ended = append(u.Ended, r.ID)
		}
	case r.Op == viewproto.Unsubscribe && f != nil:
		s.remove(f, r.ID)
	case r.Op == viewproto.Unsubscribe && toKeys != nil:
		s.unsubscribeKeys(toKeys)
	case r.Op == viewproto.Refresh && toKeys != nil && toKeys.feed != nil:
		s.publisher.keys.refresh(toKeys.feed)
	}
	return nil
}

// subscribe adds a subscription, and reports whether it could.
func (s *session) subscribe(ctx context.Context, r *viewproto.Request) bool {
	name := viewproto.NewTopic(r.Topic.Kind, r.Topic.Name) // each spelling would otherwise hold a copy of the instances
	by := subscriber{alias: acl.AliasOf(r.Secret), have: r.Have}
	if !serves(name.Kind) || !s.admits(ctx, by.alias, name.Kind) || !s.reserve(name) {
		return false
	}
	if name.Kind.HasKeys() {
		s.subscribeKeys(r.ID, name, by)
		return true
	}
	f := s.feeds[name]
	if f == nil {
		f = &feed{subscriptions: map[uint64]*subscription{}}
		s.feeds[name] = f
	}
	f.topic = s.publisher.subscribe(s, name) // a new one if the feed had lost all its subscriptions
	s.markDirty(f)
	f.subscriptions[r.ID] = &subscription{subscriber: by}
	s.subscriptions[r.ID] = f
	return true
}

func (s *session) remove(f *feed, id uint64) {
	delete(s.subscriptions, id)
	delete(f.subscriptions, id)
	s.markDirty(f)
	s.publisher.unsubscribe(s, f.topic, 1)
	s.release(f.topic.name, 1)
}

// authorize checks the new subscriptions of a feed, or all, and ends those that it cannot serve. Client nodes relay their
// requests, which also covers the tokens that are not in the state, such as the owner's.
func (s *session) authorize(ctx context.Context, f *feed, all bool, u *viewproto.Update) {
	for id, sub := range f.subscriptions {
		check := all || sub.stream == nil
		if check {
			sub.members = nil
		}
		refused := check && (!s.resolve(ctx, &sub.subscriber) || !mayHold(sub.who, f.topic.name.Kind))
		if refused || f.version.all == nil {
			s.remove(f, id)
			u.Ended = append(u.Ended, id)
		}
	}
}
