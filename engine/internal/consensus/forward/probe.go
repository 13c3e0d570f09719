// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"errors"
	"io"
	"sync/atomic"
	"time"
)

// A probe tests the connection that writes use, and asks the leader whether it can commit. It is a read that cannot be
// parsed as a query.

// Probe returns a probe. Its deadline expires after timeout.
func (p *Calls) Probe(timeout time.Duration) *Call {
	c := p.get(KindRead, timeout)
	c.body = append(c.body, 0)
	return c
}

// IsProbe reports whether the body of a read is a probe.
func IsProbe(body []byte) bool { return len(body) == 1 && body[0] == 0 }

// ProbeReply returns the leader's reply to a probe. cannotCommit is the reason why it cannot commit, or nil if it can.
func ProbeReply(cannotCommit error) *Reply {
	if cannotCommit != nil {
		return &Reply{Outcome: Busy, Text: cannotCommit.Error()}
	}
	return &Reply{Outcome: OK}
}

// CannotCommit returns the reason in the reply to a probe, or nil.
func (r *Reply) CannotCommit() error {
	if r.Outcome != Busy || r.Text == "" {
		return nil
	}
	return errors.New(r.Text)
}

// Reads returns a number that grows while data arrives from the peer.
func (l *Link) Reads() uint64 { return l.reads.Load() }

// Reset closes the connection. Its calls get the reply Unknown, and the next call dials again.
func (l *Link) Reset() {
	l.mu.Lock()
	out := l.mu.out
	l.mu.Unlock()
	if out != nil {
		_ = out.conn.Close() // its reader sees the error
	}
}

// countedReader counts the reads that return data.
type countedReader struct {
	io.Reader
	reads *atomic.Uint64
}

// Read implements io.Reader.
func (c countedReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	if n > 0 {
		c.reads.Add(1)
	}
	return n, err
}
