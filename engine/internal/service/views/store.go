// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package views is a client node's end of the protocol for views (package viewproto). A view is a copy of one topic as one
// token may read it. The first read creates it (read.go), one connection to a server keeps all views current (link.go), and
// it is discarded when it is no longer read (store.go).
//
// A view never moves back to an earlier state, because the node subscribes only at a server that has applied everything
// that the views reflect. If a view cannot serve a read in time (await.go), the caller relays the request to a server instead.
//
// Views are in memory only, and stay in use while no server is available.
package views

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const (
	// tick is the interval of the checks for views to discard, and of pings unless the link rests.
	tick = time.Second
	// restInterval is the interval of pings while nothing suggests a failure.
	restInterval = 5 * time.Second
	// longRest replaces it while keep-alives show that the connection works, no read reports the age of the views, and
	// none must fail in time if the node is cut off. A server closes a link after 30 seconds without a ping.
	longRest = 25 * time.Second
	// silentAfter is how long a server may be silent before reads no longer wait for it.
	silentAfter = 3 * time.Second
	// minLeaderLoss is the least time without a leader after which waiting reads of the default mode fail, as at a server.
	minLeaderLoss = 6 * time.Second

	// A view is discarded after it was not read for idleTime, or for emptyTime if it has no instances.
	idleTime  = 20 * time.Minute
	emptyTime = time.Minute
	// keyIdleTime replaces both for keys. Watchers return at once, and many keys, such as locks, are watched only briefly.
	keyIdleTime = time.Minute
	// refusalTime is how long requests are relayed after a server has refused a subscription or the protocol.
	refusalTime = 5 * time.Second
	// strandedTicks is how long views are kept while a server is ready but does not update them.
	strandedTicks = 10

	// defaultMaxBytes limits the memory of all views. itemBytes is that of an instance besides its encoding.
	defaultMaxBytes = 128 << 20
	itemBytes       = 512
	// A server charges views to the node, and closes the whole connection if it evicts one. Further watches of keys are relayed,
	// and thus charged to their tokens.
	maxKeyViews         = viewproto.MaxSubscriptions / 2
	maxKeyViewsPerToken = maxKeyViews / 4
	// evictionSample is the number of views of which the least useful makes way for a new one.
	evictionSample = 32
)

// Servers is how a Store reaches the servers. It must be safe for concurrent use.
type Servers interface {
	// Choose returns the server that the node uses at present, or the empty string if none responds.
	Choose(ctx context.Context) (server string, ready bool)
	// Ready reports whether some server was ready recently. It must not block.
	Ready() bool
	// Dial is viewproto.Dial.
	Dial(ctx context.Context, server string) (io.ReadWriteCloser, error)
}

// Config configures a Store. Servers and Logger are required.
type Config struct {
	Servers Servers
	Logger  hclog.Logger
	// Window is how long requests wait for a leader.
	Window time.Duration
	// RequireDeny serves only views that were authorized under the default policy "deny".
	RequireDeny bool
	// DenyWhenDown serves no view that depends on ACLs while the node has no contact with a leader.
	DenyWhenDown bool
	// MaxBytes limits the memory of the views. 0 selects the default.
	MaxBytes int
	// Discard receives instances without keeping them, so that one process can simulate thousands of nodes.
	Discard bool
}

// A Store holds the views of a node. It is safe for concurrent use.
type Store struct {
	cfg   Config
	epoch time.Time // the number of a ping is the microseconds since then
	// start makes Run connect, and send makes the link send requests. Depth 1; never closed.
	start, send chan struct{}
	metrics     struct{ held, bytes, reads, relayed *telemetry.Series }

	mu struct {
		sync.Mutex
		views map[key]*view
		byID  map[uint64]*view // those that have not ended
		last  uint64           // the last ID of a view
		bytes int              // at the last sweep
		// tokens counts the views for which a server has checked the token, by secret.
		tokens map[string]int
		// keyViews counts the views of keys, and keyViewsOf does so by secret.
		keyViews   int
		keyViewsOf map[string]int

		active   bool      // Run is connecting or connected
		down     bool      // the last attempt to connect has failed
		server   string    // at which the views are subscribed, or empty
		heard    time.Time // its last update or the last omitted ping, or when active was set
		refused  time.Time // until when no view is created
		stranded int       // consecutive ticks in which a server was ready, but the views were not updated
		floor    viewproto.Position
		keys     keyProgress

		requests           []viewproto.Request // for the link to send
		ping, barrier      bool                // the link is to send one now
		barrierSoon        bool                // or in place of its next periodic ping
		confirming         int                 // reads that wait for a barrier
		watching           int                 // blocking reads that fail without a leader or a server
		sent               uint64              // the number of the last ping or barrier
		synced, confirmed  uint64              // the last ones that were acknowledged for all views
		contact            time.Time           // when the views were last known to be as recent as the leader's state
		presumed           time.Time           // replaces an earlier contact as the start of a loss of the leader
		cachedRead         time.Time           // the last read in the mode Cached, which reports the age without a ping
		knownLeader        bool
		progress, noLeader chan struct{} // closed and replaced after each update; closed while contact is too old
	}
}

type key struct {
	topic  viewproto.Topic
	secret string
}

// A view is guarded by Store.mu.
type view struct {
	key       key
	id        uint64
	created   uint64 // Store.mu.sent at its creation
	refreshed uint64 // and at its last viewproto.Refresh
	used      time.Time
	readers   int

	stream  *stream // nil until the first grant, and after the end
	grant   viewproto.Grant
	ended   time.Time     // zero unless the view was refused or discarded
	changed chan struct{} // closed and replaced when one of these changes
}

// A stream is written only by the link that created it, with Store.mu held.
type stream struct {
	content *Content
	index   uint64
	changed chan struct{} // closed and replaced when one of these changes
}

// New returns an empty Store. The caller must call Run.
func New(cfg Config) *Store {
	if cfg.MaxBytes == 0 {
		cfg.MaxBytes = defaultMaxBytes
	}
	s, m := &Store{cfg: cfg, epoch: time.Now(), start: make(chan struct{}, 1), send: make(chan struct{}, 1)}, telemetry.Process()
	s.metrics.held, s.metrics.bytes, s.metrics.reads, s.metrics.relayed = m.Gauge("views.held"), m.Gauge("views.bytes"), m.Counter("views.reads"), m.Counter("views.relayed")
	s.mu.views, s.mu.byID, s.mu.tokens = map[key]*view{}, map[uint64]*view{}, map[string]int{}
	s.mu.progress, s.mu.noLeader = make(chan struct{}), make(chan struct{})
	s.mu.keyViewsOf = map[string]int{}
	return s
}

// Run keeps the views current until ctx is canceled. Without views, it has no connection and no timer.
func (s *Store) Run(ctx context.Context) {
	c := connector{store: s}
	for {
		select {
		case <-s.start:
		case <-ctx.Done():
			return
		}
		active, stop := context.WithCancel(ctx)
		var wg sync.WaitGroup
		wg.Go(func() { c.run(active) })
		for retry.Sleep(ctx, s.untilTick()) {
			if !s.sweep() {
				break
			}
		}
		stop()
		wg.Wait()
	}
}

// untilTick returns the time until the next tick. All loops share it, so that the node wakes once. Other nodes tick at other times.
func (s *Store) untilTick() time.Duration { return tick - time.Since(s.epoch)%tick }

// Status returns nil if the node holds no view.
func (s *Store) Status() *api.Views {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.byID) == 0 {
		return nil
	}
	status := &api.Views{Held: len(s.mu.byID), Bytes: int64(s.mu.bytes)}
	for _, v := range s.mu.byID {
		if v.key.topic.Kind.HasKeys() {
			status.Keys++
		}
	}
	if s.reachableLocked(time.Now()) {
		status.Server = s.mu.server
	}
	return status
}

// HasToken reports whether a server has confirmed a token by granting it a view that the node still holds.
func (s *Store) HasToken(secret string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.tokens[secret] > 0
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// broadcast wakes all who wait on a channel, and replaces it.
func broadcast(c *chan struct{}) {
	close(*c)
	*c = make(chan struct{})
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// createLocked adds a view and subscribes to it. It returns nil if that is impossible at present.
func (s *Store) createLocked(k key, now time.Time) *view {
	if now.Before(s.mu.refused) || len(k.topic.Name) > viewproto.MaxNameBytes || len(k.secret) > viewproto.MaxNameBytes {
		return nil
	}
	displaces := idleService
	if k.topic.Kind.HasKeys() {
		if !s.makeRoomForKeysLocked(k.secret) {
			return nil
		}
		displaces = idleKeys
	}
	if len(s.mu.views) >= viewproto.MaxSubscriptions && !s.evictLocked(displaces, func(key) bool { return true }) {
		return nil
	}
	k.secret = strings.Clone(k.secret) // it can be part of a long query or header, which the view would retain
	k.topic.Name = strings.Clone(k.topic.Name)
	s.mu.last++
	v := &view{key: k, id: s.mu.last, created: s.mu.sent, changed: make(chan struct{})}
	s.mu.views[k], s.mu.byID[v.id] = v, v
	s.countKeyViewLocked(k, 1)
	s.requestLocked(viewproto.Request{Op: viewproto.Subscribe, ID: v.id, Topic: k.topic, Secret: k.secret})
	s.mu.ping = true
	if !s.mu.active {
		s.mu.active, s.mu.down, s.mu.heard = true, false, now
		signal(s.start)
	}
	return v
}

// requestLocked queues a request, unless there is no link. A new link subscribes to all views.
func (s *Store) requestLocked(r viewproto.Request) {
	if s.mu.server != "" {
		s.mu.requests = append(s.mu.requests, r)
		signal(s.send)
	}
}

// grantLocked sets the stream and the grant of a view.
func (s *Store) grantLocked(v *view, to *stream, g viewproto.Grant) {
	s.countTokenLocked(v, -1)
	v.stream, v.grant = to, g
	s.countTokenLocked(v, 1)
	broadcast(&v.changed)
}

func (s *Store) countTokenLocked(v *view, delta int) {
	if v.stream == nil || v.grant.Policy == viewproto.PolicyOff { // without ACLs, a server accepts any secret
		return
	}
	if s.mu.tokens[v.key.secret] += delta; s.mu.tokens[v.key.secret] == 0 {
		delete(s.mu.tokens, v.key.secret)
	}
}

// endLocked discards the content of a view. The view remains as a record of the refusal.
func (s *Store) endLocked(v *view) {
	if !v.ended.IsZero() {
		return
	}
	s.countTokenLocked(v, -1)
	v.stream, v.ended = nil, time.Now()
	delete(s.mu.byID, v.id)
	s.requestLocked(viewproto.Request{Op: viewproto.Unsubscribe, ID: v.id})
	broadcast(&v.changed)
}

func (s *Store) removeLocked(v *view) {
	s.endLocked(v)
	delete(s.mu.views, v.key)
	s.countKeyViewLocked(v.key, -1)
}

func (s *Store) countKeyViewLocked(k key, delta int) {
	if !k.topic.Kind.HasKeys() {
		return
	}
	s.mu.keyViews += delta
	s.mu.keyViewsOf[k.secret] += delta
	if s.mu.keyViewsOf[k.secret] == 0 {
		delete(s.mu.keyViewsOf, k.secret)
	}
}

func (s *Store) removeAllLocked() {
	for _, v := range s.mu.views {
		s.removeLocked(v)
	}
	broadcast(&s.mu.progress)
}

func (v *view) empty() bool {
	return v.stream == nil || v.stream.content.empty()
}

// unused reports whether a view that has had no reader for some time is to be discarded. In an outage, it could not be created
// again.
func (v *view) unused(idle time.Duration, current bool) bool {
	if v.key.topic.Kind.HasKeys() && v.stream != nil {
		return current && idle >= keyIdleTime
	}
	return (v.empty() && idle >= emptyTime) || (current && idle >= idleTime)
}

// A rank is how useful a view is. Any client can invent names and tokens, or watch many keys. That must not displace the views
// that have instances, which DNS needs in an outage.
type rank int

const (
	idleEmpty rank = iota
	idleKeys
	busyKeys
	idleService
	busyService
)

func (v *view) rank() rank {
	ofKeys := v.key.topic.Kind.HasKeys()
	switch {
	case v.readers > 0 && ofKeys:
		return busyKeys
	case v.readers > 0:
		return busyService
	case v.empty():
		return idleEmpty
	case ofKeys:
		return idleKeys
	}
	return idleService
}

// compareValue orders views from the least to the most useful.
func compareValue(a, b *view) int {
	return cmp.Or(cmp.Compare(a.rank(), b.rank()), a.used.Compare(b.used))
}

// makeRoomForKeysLocked reports whether a token may have another view of keys. At a limit, an idle one makes way for it.
func (s *Store) makeRoomForKeysLocked(secret string) bool {
	switch {
	case s.mu.keyViewsOf[secret] >= maxKeyViewsPerToken:
		return s.evictLocked(idleKeys, func(k key) bool { return k.topic.Kind.HasKeys() && k.secret == secret })
	case s.mu.keyViews >= maxKeyViews:
		return s.evictLocked(idleKeys, func(k key) bool { return k.topic.Kind.HasKeys() })
	}
	return true
}

// evictLocked removes a matching view of at most a rank, and reports whether it found one. Some view must match.
func (s *Store) evictLocked(highest rank, matches func(key) bool) bool {
	sample := make([]*view, 0, evictionSample)
	for k, v := range s.mu.views { // in random order
		if matches(k) {
			sample = append(sample, v)
		}
		if len(sample) == evictionSample {
			break
		}
	}
	v := slices.MinFunc(sample, compareValue)
	if v.rank() > highest {
		return false
	}
	s.removeLocked(v)
	return true
}

// sweep discards views, and reports whether any remain.
func (s *Store) sweep() bool {
	ready := s.cfg.Servers.Ready()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	current := s.mu.server != "" && s.reachableLocked(now)
	if s.mu.stranded++; current || !ready {
		s.mu.stranded = 0
	} else if s.mu.stranded >= strandedTicks { // relayed requests would see newer data, and revocations
		s.removeAllLocked()
	}
	for _, v := range s.mu.views {
		switch idle := now.Sub(v.used); {
		case !v.ended.IsZero():
			if now.Sub(v.ended) >= refusalTime {
				s.removeLocked(v)
			}
		case v.grant.Expired(now):
			s.endLocked(v)
		case v.readers > 0:
		case v.unused(idle, current):
			s.removeLocked(v)
		}
	}
	s.limitBytesLocked()
	s.checkContactLocked(now)
	s.metrics.held.Set(float64(len(s.mu.byID)))
	s.metrics.bytes.Set(float64(s.mu.bytes))
	s.mu.active = len(s.mu.views) > 0
	return s.mu.active
}

// limitBytesLocked measures the views, and ends the least useful ones that exceed the limit.
func (s *Store) limitBytesLocked() {
	users := map[*stream]int{}
	s.mu.bytes = 0
	for _, v := range s.mu.byID {
		if v.stream == nil {
			continue
		}
		if users[v.stream]++; users[v.stream] == 1 {
			s.mu.bytes += v.stream.content.bytes()
		}
	}
	if s.mu.bytes <= s.cfg.MaxBytes {
		return
	}
	for _, v := range slices.SortedFunc(maps.Values(s.mu.byID), compareValue) {
		if v.empty() || s.mu.bytes <= s.cfg.MaxBytes {
			continue
		}
		if users[v.stream]--; users[v.stream] == 0 {
			s.mu.bytes -= v.stream.content.bytes()
		}
		s.endLocked(v)
	}
}

// reachableLocked reports whether it is worth waiting for a server.
func (s *Store) reachableLocked(now time.Time) bool {
	return !s.mu.down && now.Sub(s.mu.heard) < silentAfter
}

// checkContactLocked keeps noLeader up to date.
func (s *Store) checkContactLocked(now time.Time) {
	switch lost := min(now.Sub(s.mu.contact), now.Sub(s.mu.presumed)) > s.window(); {
	case lost == closed(s.mu.noLeader):
	case lost:
		close(s.mu.noLeader)
	default:
		s.mu.noLeader = make(chan struct{})
	}
}
