// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"
)

// Whatever arrives from a client node wakes several goroutines. If a whole fleet subscribes or disconnects at once, thousands
// would be runnable ahead of raft's. The reads of a burst therefore return in batches, each after the goroutines that are
// already runnable.

const (
	// paceBatch is the size of such a batch.
	paceBatch = 16
	// maxPace limits the wait of a read, so that a keep-alive is answered before its node moves to another server.
	maxPace = time.Second
)

// A pacer delays the reads of a listener's connections.
type pacer struct {
	reads    atomic.Uint64
	yielding line
}

// await returns when the result of a read may be used. Yielding wakes another thread, so most reads outside a burst skip it.
func (p *pacer) await(open context.Context) {
	if p.reads.Add(1)%paceBatch != 0 && len(p.yielding) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(open, maxPace)
	defer cancel()
	if p.yielding.enter(ctx) {
		runtime.Gosched()
		p.yielding.leave()
	}
}

// Pace makes the connection's further reads give way to other work during a burst. Call it after the handshake.
func (c *Conn) Pace() { c.paced.Store(true) }
