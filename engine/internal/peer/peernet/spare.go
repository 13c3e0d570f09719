// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"net"
	"time"
)

// spareLifetime is how long a spare connection waits to be used.
const spareLifetime = 3 * time.Second

type spareKey struct {
	to   Peer
	kind Kind
}

// Prepare connects to a server ahead of need, so that the next Dial saves the round trips of the handshake. It returns when
// Dial has taken the connection, or has not for a few seconds, or ctx is done.
func (e *Endpoint) Prepare(ctx context.Context, to Peer, kind Kind) {
	key, offer := spareKey{to, kind}, make(chan net.Conn) // to Dial; never closed
	if _, exists := e.spares.LoadOrStore(key, offer); exists {
		return
	}
	defer e.spares.Delete(key)
	conn, err := e.dial(ctx, to, kind)
	if err != nil {
		return // Dial reports it
	}
	select {
	case offer <- conn:
		return
	case <-time.After(spareLifetime):
	case <-ctx.Done():
	}
	_ = conn.Close() // nothing was sent
}

// takeSpare returns a prepared connection, or nil.
func (e *Endpoint) takeSpare(to Peer, kind Kind) net.Conn {
	stored, _ := e.spares.Load(spareKey{to, kind})
	offer, _ := stored.(chan net.Conn)
	select {
	case conn := <-offer:
		return conn
	default:
		return nil
	}
}
