// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// AskTimeout is the timeout of each query that may block on a disk.
const AskTimeout = 2 * time.Second

// ErrHeld is returned for an unresponsive device: the query timed out, or an earlier query is still blocked in the
// kernel.
var ErrHeld = errors.New("blocked by an unresponsive disk")

// A querier runs queries that block for as long as a disk hangs. Neither a signal nor closing the file interrupts such a
// wait, so the goroutine is abandoned and exits when the disk recovers. At most one goroutine runs per device.
type querier[T any] struct {
	fn      func(ctx context.Context, about string) (T, error)
	timeout time.Duration

	mu struct {
		sync.Mutex
		held map[string]bool
	}
}

func newQuerier[T any](question func(context.Context, string) (T, error)) *querier[T] {
	a := &querier[T]{fn: question, timeout: AskTimeout}
	a.mu.held = map[string]bool{}
	return a
}

func (a *querier[T]) query(ctx context.Context, about string) (T, error) {
	type answer struct {
		value T
		err   error
	}
	var none T
	if !a.take(about) {
		return none, fmt.Errorf("%s: %w", about, ErrHeld)
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	answers := make(chan answer, 1) // receives one value from the goroutine below; never closed
	go func() {
		value, err := a.fn(ctx, about)
		a.release(about) // before the send, so that the caller can query again immediately
		answers <- answer{value, err}
	}()
	select {
	case got := <-answers:
		return got.value, got.err
	case <-ctx.Done():
		return none, fmt.Errorf("%s: %w: %w", about, ErrHeld, context.Cause(ctx))
	}
}

func (a *querier[T]) take(about string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.held[about] {
		return false
	}
	a.mu.held[about] = true
	return true
}

func (a *querier[T]) release(about string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.mu.held, about)
}

func statfs(_ context.Context, mountPoint string) (Usage, error) {
	var st unix.Statfs_t
	for {
		err := unix.Statfs(mountPoint, &st)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EINTR) {
			return Usage{}, fmt.Errorf("statfs %s: %w", mountPoint, err)
		}
	}
	unit := uint64(st.Frsize)
	if unit == 0 {
		unit = uint64(st.Bsize)
	}
	return Usage{Size: unit * st.Blocks, Used: unit * (st.Blocks - st.Bfree), Available: unit * st.Bavail}, nil
}
