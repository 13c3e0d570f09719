// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// tasks owns the goroutines that Shutdown waits for. That includes the forwarding links, each of which has one.
type tasks struct {
	mu struct {
		sync.Mutex
		links  map[peernet.Peer]*forward.Link
		closed bool
	}
	wg sync.WaitGroup
}

func (t *tasks) init() { t.mu.links = make(map[peernet.Peer]*forward.Link) }

// start runs fn in a goroutine, even after close. Only Start may use it, because Shutdown waits for Start before it calls wait.
func (t *tasks) start(fn func()) { t.wg.Go(fn) }

// spawn runs fn in a goroutine. After close it returns false instead.
func (t *tasks) spawn(fn func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return false
	}
	t.wg.Go(fn)
	return true
}

// link returns the link to a peer. A missing one is created, and runs until ctx is done. After close, a missing one is nil.
func (t *tasks) link(ctx context.Context, to peernet.Peer, create func() *forward.Link) *forward.Link {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.mu.links[to]
	if l == nil && !t.mu.closed {
		l = create()
		t.mu.links[to] = l
		t.wg.Go(func() { l.Run(ctx) })
	}
	return l
}

// close refuses further goroutines. It does not stop the running ones.
func (t *tasks) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.closed = true
}

// wait waits for all goroutines. It must follow close.
func (t *tasks) wait() { t.wg.Wait() }
