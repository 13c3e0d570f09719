// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"
)

// drainer has clients leave a node that stops. Who sends a write on a connection that is closed in
// that very moment cannot know what became of it, and may not send it again. So each answer ends its connection
// for a while, which engine/api takes as advice to go on with another node, before the listener and those
// connections are closed that are idle. The listener goes last: a connection that it had not accepted is cut off.
type drainer struct {
	draining atomic.Bool
	// ctx ends when it is said: those who wait for a change are answered then.
	ctx    context.Context //nolint:containedctx // the node's own, for all requests
	cancel context.CancelFunc
}

const (
	// drainQuiet is how long each client has for one more request, and one that has only just connected for
	// its first. Who sends none for so long is unlikely to send one in the moment in which its connection is closed.
	drainQuiet = 300 * time.Millisecond
	// drainLimit bounds it: there may be clients that come back whatever they are told.
	drainLimit = 2 * time.Second
)

// wrap is the API, as it answers while the node runs and when it stops.
func (f *drainer) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if f.draining.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, req)
	})
}

// drain waits until the clients have left, or have had the time for it.
func (f *drainer) drain(clients *connLimiter) {
	f.draining.Store(true)
	f.cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	began := time.Now()
	for clients.count() > 0 && time.Since(began) < drainLimit {
		if now := <-tick.C; now.Sub(began) >= drainQuiet && clients.quiet(now.Add(-drainQuiet)) {
			return
		}
	}
}
