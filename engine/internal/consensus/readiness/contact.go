// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import (
	"context"
	"sync"
	"time"
)

// Contact tracks a server's last contact with a leader or, on a leader, with a majority. It is safe for concurrent use.
type Contact struct {
	timeout time.Duration
	mu      struct {
		sync.Mutex
		last   time.Time
		alive  context.Context // canceled while the contact is lost
		cancel context.CancelFunc
	}
}

// NewContact returns a Contact that is lost when the last contact is older than timeout.
func NewContact(timeout time.Duration) *Contact {
	c := &Contact{timeout: timeout}
	c.mu.alive, c.mu.cancel = context.WithCancel(context.Background())
	return c
}

// Update records a contact, unless a later one is known, and checks the timeout. The owner calls it periodically, with
// the zero time if there is no leader. Nothing is lost before the first contact.
func (c *Contact) Update(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at.After(c.mu.last) {
		c.mu.last = at
	}
	switch {
	case !c.mu.last.IsZero() && time.Since(c.mu.last) >= c.timeout:
		c.mu.cancel()
	case c.mu.alive.Err() != nil:
		c.mu.alive, c.mu.cancel = context.WithCancel(context.Background())
	}
}

// Last returns the time of the last contact, or the zero time.
func (c *Contact) Last() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.last
}

// AfterLoss calls f once the contact is lost, or immediately if it is lost now, like context.AfterFunc.
func (c *Contact) AfterLoss(f func()) (stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return context.AfterFunc(c.mu.alive, f)
}
