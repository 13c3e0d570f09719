// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package revocation ends long-running requests when their token is deleted, expires or loses a permission.
//
// It polls, because expiry is not an event and client nodes receive no ACL changes. Requests with the same key share one
// check, so the cost depends on the number of tokens and not on the number of blocking queries.
package revocation

import (
	"context"
	"sync"
	"time"
)

// Interval is the time between two checks of a key.
const Interval = time.Second

// A Watcher is safe for concurrent use. The zero value is ready. It runs one goroutine per key, until the key's last request stops.
type Watcher[K comparable] struct {
	mu struct {
		sync.Mutex
		groups  map[K]*group
		started time.Time // of the first group
	}
}

type group struct {
	ctx      context.Context // its cause is the error of the check
	cancel   context.CancelCauseFunc
	requests int
}

// Watch calls revoke with the first error that check returns. Calls with equal keys must pass equivalent checks. The
// caller must call stop once, when its request completes.
func (w *Watcher[K]) Watch(key K, check func(context.Context) error, revoke func(error)) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	g := w.mu.groups[key]
	if g == nil || g.ctx.Err() != nil {
		g = &group{}
		g.ctx, g.cancel = context.WithCancelCause(context.Background())
		if w.mu.groups == nil {
			w.mu.groups = map[K]*group{}
			w.mu.started = time.Now()
		}
		w.mu.groups[key] = g
		go g.poll(w.mu.started, check)
	}
	g.requests++
	unregister := context.AfterFunc(g.ctx, func() { revoke(context.Cause(g.ctx)) })
	return func() {
		unregister()
		w.mu.Lock()
		defer w.mu.Unlock()
		if g.requests--; g.requests > 0 {
			return
		}
		g.cancel(nil)
		if w.mu.groups[key] == g {
			delete(w.mu.groups, key)
		}
	}
}

// poll checks at whole intervals after started, so that one wake-up of the process serves all keys. Package alignedtick would also
// align all client nodes, whose checks ask the servers.
func (g *group) poll(started time.Time, check func(context.Context) error) {
	for {
		select {
		case <-time.After(Interval - time.Since(started)%Interval):
		case <-g.ctx.Done():
			return
		}
		if err := check(g.ctx); err != nil {
			g.cancel(err)
			return
		}
	}
}
