// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"sync"
)

// flights lets concurrent callers with the same key share one call. Unlike with package singleflight, the call is canceled
// when its last caller leaves, so the limit on connections also bounds the calls. The zero value is ready.
type flights[T any] struct {
	mu struct {
		sync.Mutex
		open map[string]*flight[T] // those that further callers may join
	}
}

type flight[T any] struct {
	cancel  context.CancelFunc
	callers int           // guarded by flights.mu
	done    chan struct{} // closed when value and err are set
	value   T
	err     error
}

// do returns the result of the call in progress for a key, or else runs call in a goroutine. joined reports whether the
// call was already in progress. The call's context does not inherit the values of ctx.
func (g *flights[T]) do(ctx context.Context, key string, call func(context.Context) (T, error)) (value T, joined bool, err error) {
	g.mu.Lock()
	f, joined := g.mu.open[key]
	if !joined {
		f = g.startLocked(key, call)
	}
	f.callers++
	g.mu.Unlock()
	select {
	case <-f.done:
		return f.value, joined, f.err
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if f.callers--; f.callers == 0 {
		g.endLocked(key, f)
	}
	return value, joined, ctx.Err()
}

func (g *flights[T]) startLocked(key string, call func(context.Context) (T, error)) *flight[T] {
	ctx, cancel := context.WithCancel(context.Background())
	f := &flight[T]{cancel: cancel, done: make(chan struct{})}
	if g.mu.open == nil {
		g.mu.open = map[string]*flight[T]{}
	}
	g.mu.open[key] = f
	go func() {
		defer close(f.done)
		f.value, f.err = call(ctx)
		g.mu.Lock()
		defer g.mu.Unlock()
		g.endLocked(key, f)
	}()
	return f
}

func (g *flights[T]) endLocked(key string, f *flight[T]) {
	f.cancel()
	if g.mu.open[key] == f {
		delete(g.mu.open, key)
	}
}

// forget makes the next caller with a key start a new call. A call in progress continues for its callers.
func (g *flights[T]) forget(key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.mu.open, key)
}
