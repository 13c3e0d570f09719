// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package publisher is a server's end of the protocol for views (package viewproto).
//
// Each version of a topic is encoded once (topic.go), and so is each delta, for all tokens and client nodes that see the
// same instances. A connection has no queue of changes: it sends the difference between what it sent last and the newest
// version (session.go), so a slow client node delays nobody else and skips the versions in between.
//
// Topics of keys follow the changes of the state (key_router.go), and are sent together with the leader's confirmation
// (key_rounds.go).
//
// Data is read first and tokens are checked afterwards, so no subscriber receives what was written after its token
// lost a permission. The package stores nothing on disk.
package publisher

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const (
	// maxSubscriptions limits the subscriptions of all connections. Client nodes relay the requests of further ones.
	maxSubscriptions = 1 << 18
	// maxPerNode limits those of one client node. It allows for a connection that has failed without being closed.
	maxPerNode = 2 * viewproto.MaxSubscriptions
	// aclRest is the pause between two rounds for changes of ACLs.
	aclRest = 500 * time.Millisecond
)

var (
	catalogQuery = kv.Query{Kind: kv.QueryCatalog}
	aclQuery     = kv.Query{Kind: kv.QueryACL}
)

// Replica is the part of a replica that a Publisher reads.
type Replica interface {
	State() *kv.StateMachine
	Catalog(ctx context.Context, c contract.Consistency) (kv.Catalog, contract.Meta, error)
	Keyspace(ctx context.Context, prefix string, c contract.Consistency, maxLag time.Duration) (kv.Keyspace, contract.Meta, error)
}

// Access is the part of authz.Access that resolves tokens from the local state.
type Access interface {
	On() (on, allows bool)
	Holder(ctx context.Context, hash string) (*acl.Identity, error)
}

// Conn is a client node's connection, or a stream on it. Close interrupts reads and writes.
type Conn interface {
	io.ReadWriteCloser
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// Config configures a Publisher. All fields but Ledger and CountWatch are required.
type Config struct {
	Replica Replica // of the default partition
	Access  Access
	// Closed returns an error while the cluster accepts no clients. It must not block.
	Closed func() error
	// Ledger is charged for subscriptions and queued requests.
	Ledger *budget.Ledger
	// CountWatch counts a subscription in the usage of its key or prefix, until the result is called.
	CountWatch func(key string) (end func())
}

// A Publisher serves the views of client nodes. It is safe for concurrent use.
//
// Its goroutines wait for changes while there is a connection. The last call of Serve stops them, so that writes cost
// nothing in a cluster without views.
type Publisher struct {
	cfg                                 Config
	connections, subscriptions, updates *telemetry.Series
	keys                                *keyRouter

	mu struct {
		sync.Mutex
		sessions      map[*session]struct{}
		topics        map[viewproto.Topic]*topic // Invariant: each has a session.
		subscriptions int
		toKeys        int            // of the subscriptions
		byNode        map[string]int // the subscriptions of each client node that has any
		stop          func()         // stops the goroutines, and waits for them
	}
}

// New returns a Publisher without connections.
func New(cfg Config) *Publisher {
	if cfg.CountWatch == nil {
		cfg.CountWatch = func(string) func() { return func() {} }
	}
	m := telemetry.Process()
	p := &Publisher{cfg: cfg, connections: m.Gauge("views.connections"), subscriptions: m.Gauge("views.subscriptions"), updates: m.Counter("views.updates")}
	p.mu.sessions, p.mu.topics = map[*session]struct{}{}, map[viewproto.Topic]*topic{}
	p.mu.byNode = map[string]int{}
	p.keys = newKeyRouter(cfg.Replica, cfg.Ledger)
	return p
}

// Admit returns why the server cannot serve a connection now, or nil. The error wraps viewproto.ErrRefused if no other
// server of the cluster can either.
func (p *Publisher) Admit(ctx context.Context) error {
	if _, _, err := p.cfg.Replica.Catalog(ctx, contract.Stale); err != nil {
		return err
	}
	if err := p.cfg.Closed(); err != nil {
		return fmt.Errorf("%w: %w", viewproto.ErrRefused, err)
	}
	return nil
}

// Serve serves a client node's connection until it fails, the ledger evicts it, ctx is canceled, or Admit would fail. It closes
// the connection, and returns why.
func (p *Publisher) Serve(ctx context.Context, conn Conn, node string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	holding, err := p.cfg.Ledger.Hold(budget.Node(node), budget.View, budget.Cost{Bytes: sessionBytes}, func() { cancel(errEvicted) })
	if err != nil {
		_ = conn.Close() // nothing was sent
		return err
	}
	defer holding.Release()
	s := newSession(p, conn)
	s.node, s.holding = node, holding
	p.join(s)
	defer p.leave(s)
	return s.run(ctx)
}

// Status returns nil if no client node is connected.
func (p *Publisher) Status() *api.Views {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.sessions) == 0 {
		return nil
	}
	return &api.Views{Connections: len(p.mu.sessions), Subscriptions: p.mu.subscriptions, Keys: p.mu.toKeys}
}

func (p *Publisher) catalog() kv.Catalog { return p.cfg.Replica.State().Catalog() }

func (p *Publisher) join(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.sessions[s] = struct{}{}
	p.connections.Set(float64(len(p.mu.sessions)))
	if len(p.mu.sessions) > 1 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { p.followCatalog(ctx) })
	wg.Go(func() { p.followTokens(ctx) })
	wg.Go(func() { p.followSettings(ctx) })
	wg.Go(func() { p.keys.follow(ctx) })
	wg.Go(func() { p.keys.rounds.run(ctx) })
	p.mu.stop = func() {
		cancel()
		wg.Wait()
	}
}

func (p *Publisher) leave(s *session) {
	for _, f := range s.feeds {
		p.unsubscribe(s, f.topic, len(f.subscriptions))
		s.release(f.topic.name, len(f.subscriptions))
	}
	for _, sub := range s.keys.subscriptions {
		s.unsubscribeKeys(sub)
	}
	p.keys.rounds.remove(s)
	p.mu.Lock()
	delete(p.mu.sessions, s)
	p.connections.Set(float64(len(p.mu.sessions)))
	stop, last := p.mu.stop, len(p.mu.sessions) == 0
	p.mu.Unlock()
	if last {
		stop()
	}
}

// count adds to the number of a client node's subscriptions, and reports whether that is within the limits. n may be negative.
func (p *Publisher) count(node string, kind viewproto.Kind, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.subscriptions+n > maxSubscriptions || p.mu.byNode[node]+n > maxPerNode {
		return false
	}
	p.mu.byNode[node] += n
	if p.mu.byNode[node] == 0 {
		delete(p.mu.byNode, node)
	}
	if kind.HasKeys() {
		p.mu.toKeys += n
	}
	p.mu.subscriptions += n
	p.subscriptions.Set(float64(p.mu.subscriptions))
	return true
}

// subscribe makes every new version of a topic of the catalog wake a session.
func (p *Publisher) subscribe(s *session, name viewproto.Topic) *topic {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.mu.topics[name]
	if t == nil {
		t = &topic{name: name, sessions: map[*session]int{}}
		p.mu.topics[name] = t
	}
	t.sessions[s]++
	return t
}

// unsubscribe reverses n calls of subscribe.
func (p *Publisher) unsubscribe(s *session, t *topic, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.sessions[s] -= n; t.sessions[s] == 0 {
		delete(t.sessions, s)
	}
	if len(t.sessions) == 0 && p.mu.topics[t.name] == t {
		delete(p.mu.topics, t.name)
	}
}

// follow calls round with the current state, and again whenever the result of q has changed and the pause that round
// returned has passed.
func (p *Publisher) follow(ctx context.Context, q kv.Query, round func(kv.Catalog) time.Duration) {
	for ctx.Err() == nil {
		c := p.catalog()
		retry.Sleep(ctx, round(c))
		_, _ = p.cfg.Replica.State().Wait(ctx, q, c.Index(q)) // it fails only if ctx is done
	}
}

// wakeAll makes all sessions check their tokens. Nothing announces an expiry: client nodes enforce it themselves, and a
// session notices it before it sends a change, and at each ping.
func (p *Publisher) wakeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range p.mu.sessions {
		s.wakeUp()
	}
}
