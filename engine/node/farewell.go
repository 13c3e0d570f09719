// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"
)

// farewell has clients leave a node that stops. Who sends a write on a connection that is closed in
// that very moment cannot know what became of it, and may not send it again. So each answer ends its connection
// for a while, which engine/api takes as advice to go on with another node, before the listener and those
// connections are closed that are idle. The listener goes last: a connection that it had not accepted is cut off.
type farewell struct {
	said atomic.Bool
	// until ends when it is said: those who wait for a change are answered then.
	until context.Context //nolint:containedctx // the node's own, for all requests
	end   context.CancelFunc
}

const (
	// farewellTime is how long each client has for one more request, and one that has only just connected for
	// its first. Who sends none for so long is unlikely to send one in the moment in which its connection is closed.
	farewellTime = 300 * time.Millisecond
	// farewellMost bounds it: there may be clients that come back whatever they are told.
	farewellMost = 2 * time.Second
)

// wrap is the API, as it answers while the node runs and when it stops.
func (f *farewell) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if f.said.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, req)
	})
}

// say waits until the clients have left, or have had the time for it.
func (f *farewell) say(clients *crowd) {
	f.said.Store(true)
	f.end()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	began := time.Now()
	for clients.count() > 0 && time.Since(began) < farewellMost {
		if now := <-tick.C; now.Sub(began) >= farewellTime && clients.quiet(now.Add(-farewellTime)) {
			return
		}
	}
}
