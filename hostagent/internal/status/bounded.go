// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package status

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrNoAnswer is wrapped in the error of a call that timed out.
var ErrNoAnswer = errors.New("timed out waiting for a response")

// Bounded runs calls that may hang. The zero value is ready. Safe for
// concurrent use.
type Bounded struct {
	mu struct {
		sync.Mutex
		busy map[string]chan struct{} // per subject, closed when its call is over
	}
}

// Do runs f and waits at most bound for its result. f does not start until any earlier call with the same subject has
// returned, so at most one goroutine per subject is ever blocked. After a timeout, f keeps running and its result is
// discarded.
func (b *Bounded) Do(subject string, bound time.Duration, f func() error) error {
	timer := time.NewTimer(bound)
	defer timer.Stop()
	late := func() error { return fmt.Errorf("%s: %w (%v)", subject, ErrNoAnswer, bound) }
	var over chan struct{}
	for {
		b.mu.Lock()
		earlier := b.mu.busy[subject]
		if earlier == nil {
			if b.mu.busy == nil {
				b.mu.busy = map[string]chan struct{}{}
			}
			over = make(chan struct{})
			b.mu.busy[subject] = over
		}
		b.mu.Unlock()
		if earlier == nil {
			break
		}
		select {
		case <-earlier:
		case <-timer.C:
			return late()
		}
	}
	result := make(chan error, 1) // buffered, because the caller may have timed out
	go func() {                   // exits when the disk responds
		err := f()
		b.mu.Lock()
		delete(b.mu.busy, subject)
		b.mu.Unlock()
		result <- err
		close(over)
	}()
	select {
	case err := <-result:
		return err
	case <-timer.C:
		return late()
	}
}
