// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import "sync"

// tail is a writer that keeps the last limit bytes.
type tail struct {
	limit int
	mu    struct {
		sync.Mutex
		buf []byte
		cut bool // earlier bytes were dropped
	}
}

// Write implements io.Writer. It never fails, so excessive output does not terminate a command.
func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.buf = append(t.mu.buf, p...)
	if len(t.mu.buf) > 2*t.limit {
		t.trimLocked()
	}
	return len(p), nil
}

func (t *tail) trimLocked() {
	if over := len(t.mu.buf) - t.limit; over > 0 {
		t.mu.buf = append(t.mu.buf[:0:0], t.mu.buf[over:]...)
		t.mu.cut = true
	}
}

// bytes returns at most the last limit bytes, and whether earlier ones were dropped.
func (t *tail) bytes() (end []byte, cut bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trimLocked()
	return append([]byte(nil), t.mu.buf...), t.mu.cut
}
