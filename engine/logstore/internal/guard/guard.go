// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package guard implements the parts of the logstore contract that both backends share: Close waits for running calls,
// and the first error is sticky. The package does no I/O, and only Close waits for I/O.
package guard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
)

// ErrKeyNotFound is returned by Get for a key that is not set. Raft compares its text.
var ErrKeyNotFound = errors.New("not found")

// Guard belongs to one open log. Use New.
type Guard struct {
	path string

	// failed is closed when mu.err is set; nothing is sent.
	failed chan struct{}

	mu struct {
		sync.Mutex
		err    error // sticky
		calls  int   // running calls
		closed bool  // Invariant: once set, calls only decreases
		idle   sync.Cond
	}
}

// New returns the guard of the log at path, which is named in errors.
func New(path string) *Guard {
	g := &Guard{path: path, failed: make(chan struct{})}
	g.mu.idle.L = &g.mu.Mutex
	return g
}

// Enter registers a call, which must end with Leave. After Close it returns an error that wraps fs.ErrClosed.
func (g *Guard) Enter() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		return fmt.Errorf("raft log %s: %w", g.path, fs.ErrClosed)
	}
	g.mu.calls++
	return nil
}

// Leave ends a call.
func (g *Guard) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.calls--
	if g.mu.calls == 0 {
		g.mu.idle.Broadcast()
	}
}

// Mutate runs a mutation, after the caller has called Enter. An error from the function `check` leaves the log usable, but
// an error from `do` is sticky. `check` may be nil.
func (g *Guard) Mutate(what string, check, do func() error) error {
	if err := g.Err(); err != nil {
		return err
	}
	if check != nil {
		if err := check(); err != nil {
			return fmt.Errorf("%s raft log %s: %w", what, g.path, err)
		}
	}
	if err := do(); err != nil {
		g.Fail(fmt.Errorf("%s it: %w", what, err))
		return g.Err()
	}
	return nil
}

// Fail sets the sticky error, unless it is already set.
func (g *Guard) Fail(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.err == nil {
		g.mu.err = fmt.Errorf("raft log %s accepts no writes until it is reopened: %w", g.path, err)
		close(g.failed)
	}
}

// Err returns the sticky error, nil while the log is usable.
func (g *Guard) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.err
}

// Failed is closed when the sticky error is set.
func (g *Guard) Failed() <-chan struct{} { return g.failed }

// Close rejects further calls and waits for the running ones. It returns false if the guard was already closed.
func (g *Guard) Close() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		return false
	}
	g.mu.closed = true
	for g.mu.calls > 0 {
		g.mu.idle.Wait()
	}
	return true
}

// Step runs one step of a scrub. Close waits for read, which returns how many bytes it read, but not for pace.
func Step(ctx context.Context, g *Guard, pace func(bytes int) error, read func() (int, error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := g.Enter(); err != nil {
		return err
	}
	n, err := read()
	g.Leave()
	if err != nil {
		return err
	}
	return pace(n)
}
