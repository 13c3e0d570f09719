// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consulfront puts a client node in front of a running Consul agent, for a move (package migrateproto).
//
// One function decides where each request goes (route.go). The handlers forward it to the agent, pass it to the node, or hold it
// (http.go, dns.go). The node learns the phase from its servers (follow.go), and hands the machine's services from one cluster
// to the other (handover.go). It keeps the phase and their owner in one file (file.go), so it needs no server to start.
// Requests to leave or to reload keep meaning the agent until that is retired (control.go).
//
// A write is sent again only after a refusal which shows that it had no effect. The exception is a heartbeat, which follows its
// check to the new owner. That only one cluster accepts writes is not up to this package: the other one is fenced or closed.
package consulfront

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Config configures a Front. All fields but Dir are required.
type Config struct {
	// Dir is where the node keeps the phase.
	Dir   string
	Agent *Agent
	// Servers carries the node's own requests to the Holdfast servers. HasServer reports whether one is ready, without blocking.
	Servers   http.RoundTripper
	HasServer func() bool
	// Bypasses returns how clients can still reach the agent directly, or the empty string.
	Bypasses func(context.Context) string
	// Opened is called before Holdfast serves requests in place of Consul. It must not block.
	Opened func()
	// SetToken replaces one of the node's own tokens.
	SetToken func(kind acl.TokenKind, secret string) error
	// Draining is canceled when the node stops. Held writes and blocked queries end then.
	Draining context.Context
	Logger   hclog.Logger
}

// A Front is safe for concurrent use.
type Front struct {
	cfg Config
	log hclog.Logger

	// written tells the keeper of a write to the agent's services. Depth 1; never closed.
	written chan struct{}
	// retired means that the agent has stopped for good.
	retired atomic.Bool

	mu struct {
		sync.Mutex
		situation
		move     migrateproto.Move
		imported bool
		// step ends when the move changes, and each route when its destination does.
		step   period
		routes [kinds]route
		pause  *time.Timer // ends situation.pausing; nil before the first

		// agentWrites counts those in progress, and quiet is closed while there are none.
		agentWrites int
		quiet       chan struct{}
		// edition grows with each one that the agent may have applied. It starts at 1.
		edition uint64
		// forwarded has the writes of the cluster's data that the agent has yet to answer, even if their clients have left.
		forwarded map[*http.Request]struct{}

		// following means that the move is known to be current. poll ends the request that waits for the next one.
		following bool
		poll      context.CancelFunc

		unready bool  // the report has a problem
		saveErr error // of the last attempt to write the file
	}
}

// A period is the time for which something holds.
type period struct {
	ctx context.Context
	end context.CancelFunc
}

func newPeriod() period {
	ctx, end := context.WithCancel(context.Background())
	return period{ctx, end}
}

// A route is the destination of a kind of request.
type route struct {
	period

	to destination
}

// New returns a Front in the phase that its directory records. It serves requests immediately, and the caller must call Run.
func New(cfg Config) (*Front, error) {
	stored, err := load(cfg.Dir)
	if err != nil {
		return nil, err
	}
	f := &Front{cfg: cfg, log: cfg.Logger, written: make(chan struct{}, 1)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.owner = stored.Owner
	f.mu.imported = stored.Imported
	f.mu.edition = 1
	f.mu.forwarded = map[*http.Request]struct{}{}
	f.mu.step = newPeriod()
	f.mu.quiet = make(chan struct{})
	close(f.mu.quiet)
	for k := range kinds {
		f.mu.routes[k] = route{period: newPeriod()}
	}
	f.enterLocked(stored.Move)
	return f, nil
}

// Mirrors reports whether the agent owns the machine's services, so that the node must not run their checks.
func (f *Front) Mirrors() bool { return f.situation().owner == migrateproto.Consul }

// MayBeFenced reports whether the phase is one in which Consul may refuse writes.
func (f *Front) MayBeFenced() bool {
	phase := f.situation().phase
	return phase != migrateproto.NoMove && phase != migrateproto.Preparing
}

// Run follows the move until it is finalized or ctx is canceled. It has three goroutines: one reads the phase, one watches the
// contact with the servers, and the caller's keeps the services.
func (f *Front) Run(ctx context.Context, mirror Mirror, services Services) {
	if f.situation().over() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f.follow(ctx) })
	wg.Go(func() { f.watchContact(ctx) })
	k := &keeper{front: f, mirror: mirror, services: services}
	k.run(ctx)
	cancel()
	wg.Wait()
	f.cfg.Agent.closeIdle()
}

func (f *Front) situation() situation {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.situation
}

// update changes the situation.
func (f *Front) update(change func(*situation)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.mu.situation)
	f.rerouteLocked()
}

// rerouteLocked ends the routes that the situation has changed.
func (f *Front) rerouteLocked() {
	for k := range kinds {
		to := f.mu.route(k)
		if old := f.mu.routes[k]; old.to != to {
			old.end()
			f.mu.routes[k] = route{newPeriod(), to}
		}
	}
}

// enterLocked makes a move the current one. Its hold is measured on this node's clock, which may differ from the servers'.
func (f *Front) enterLocked(move migrateproto.Move) {
	f.mu.step.end()
	f.mu.step = newPeriod()
	f.mu.move = move
	f.mu.phase = move.Phase
	f.mu.returnFailed = f.mu.returnFailed && move.Phase.ServedByConsul()
	f.mu.pausing = move.Phase == migrateproto.Switching && move.Hold > 0
	if f.mu.pause != nil {
		f.mu.pause.Stop()
	}
	if f.mu.pausing {
		step := f.mu.step.ctx
		f.mu.pause = time.AfterFunc(move.Hold, func() {
			f.update(func(s *situation) { s.pausing = s.pausing && step.Err() != nil })
		})
	}
	f.rerouteLocked()
}

// take returns the route of a request. The caller must call done when it has used it, and before it waits.
func (f *Front) take(k kind, req *http.Request) (r route, done func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r = f.mu.routes[k]
	if k.changesData() && r.to == toAgent {
		f.mu.forwarded[req] = struct{}{}
		return r, func() { f.endForwarded(req) }
	}
	if !k.changesServices() || r.to == held {
		return r, func() {}
	}
	if f.mu.agentWrites == 0 {
		f.mu.quiet = make(chan struct{})
	}
	f.mu.agentWrites++
	return r, func() { f.endAgentWrite(r.to) }
}

func (f *Front) endForwarded(req *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.mu.forwarded, req)
}

// hasAbandoned reports whether the agent has yet to answer a write whose client has left, and which overlaps one to a path.
func (f *Front) hasAbandoned(path string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for req := range f.mu.forwarded {
		if req.Context().Err() != nil && overlap(req.URL.Path, path) {
			return true
		}
	}
	return false
}

func (f *Front) endAgentWrite(to destination) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.agentWrites--
	if f.mu.agentWrites == 0 {
		close(f.mu.quiet)
	}
	if to != toAgent {
		return
	}
	f.mu.edition++
	select {
	case f.written <- struct{}{}:
	default:
	}
}

// edition identifies the writes that the agent has received. settled is false while one is in progress.
func (f *Front) edition() (edition uint64, settled bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.edition, f.mu.agentWrites == 0
}

// awaitAgentWrites returns when no write to the machine's services is in progress, or after a limit.
func (f *Front) awaitAgentWrites(ctx context.Context, limit time.Duration) {
	f.mu.Lock()
	quiet := f.mu.quiet
	f.mu.Unlock()
	select {
	case <-quiet:
	case <-time.After(limit):
	case <-ctx.Done():
	}
}
