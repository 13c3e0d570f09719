// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"
)

// drainer moves clients off a node that is stopping. A client that sends a write just as its connection closes cannot know
// the outcome, and must not retry. So for a while every response closes its connection, which makes engine/api switch to
// another node. Only then are the idle connections and the listener closed. The listener stays open until then, because
// closing it resets the connections that it has not accepted.
type drainer struct {
	draining atomic.Bool
	// ctx is canceled when draining starts, which makes blocking queries return.
	ctx    context.Context //nolint:containedctx // the node's own, for all requests
	cancel context.CancelFunc
}

const (
	// drainQuiet is how long each client has for one more request, or a new client for its first. A client that is idle
	// for that long is unlikely to send a request just as its connection closes.
	drainQuiet = 300 * time.Millisecond
	// drainLimit limits draining, because some clients reconnect regardless.
	drainLimit = 2 * time.Second
)

// wrap makes every response close its connection during draining.
func (d *drainer) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if d.draining.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, req)
	})
}

// drain waits until all clients have left or are idle, at most for drainLimit.
func (d *drainer) drain(clients *connLimiter) {
	d.draining.Store(true)
	d.cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	start := time.Now()
	for clients.hasClients() && time.Since(start) < drainLimit {
		if now := <-tick.C; now.Sub(start) >= drainQuiet && clients.quiet(now.Add(-drainQuiet)) {
			return
		}
	}
}
