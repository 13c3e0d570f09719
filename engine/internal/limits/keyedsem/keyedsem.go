// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package keyedsem limits concurrent work by key, so that a backlog under one key delays no other key.
package keyedsem

import (
	"context"
	"sync"
)

// Queues has a semaphore for each key that is in use. Its zero value is ready for concurrent use.
type Queues[K comparable] struct {
	mu     sync.Mutex
	queues map[K]*queue
}

type queue struct {
	turns chan struct{} // has an element for each holder; never closed
	users int           // holders and waiters; guarded by Queues.mu
}

// Take waits until fewer than width callers hold a turn for key, or ctx is done. Callers are served in order of arrival.
// A free turn is taken even if ctx is done. width must be positive, and the same in all calls for a key.
// The caller must call release once.
func (qs *Queues[K]) Take(ctx context.Context, key K, width int) (release func(), err error) {
	qs.mu.Lock()
	q := qs.queues[key]
	if q == nil {
		if qs.queues == nil {
			qs.queues = map[K]*queue{}
		}
		q = &queue{turns: make(chan struct{}, width)}
		qs.queues[key] = q
	}
	q.users++
	qs.mu.Unlock()
	leave := func() {
		qs.mu.Lock()
		defer qs.mu.Unlock()
		if q.users--; q.users == 0 {
			delete(qs.queues, key)
		}
	}
	release = func() { <-q.turns; leave() }
	select {
	case q.turns <- struct{}{}:
		return release, nil
	default:
	}
	select {
	case q.turns <- struct{}{}:
		return release, nil
	case <-ctx.Done():
		leave()
		return nil, ctx.Err()
	}
}
