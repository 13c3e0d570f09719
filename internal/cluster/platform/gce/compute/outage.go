// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"sync"
	"time"
)

// probeTimeout is the least time that an attempt gets, and all that a call gets during an outage.
const probeTimeout = 5 * time.Second

// outage records that the API has failed for a whole retry period. A plan consists of several calls in sequence, and
// only the first should wait that long. The zero value is ready, and safe for concurrent use.
type outage struct {
	mu struct {
		sync.Mutex
		responded time.Time // the last response that was not a temporary failure
		until     time.Time // calls are not retried before this
	}
}

// deadline returns when a call that starts now stops retrying.
func (o *outage) deadline(now time.Time, retryFor time.Duration) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now.Before(o.mu.until) {
		return now
	}
	return now.Add(retryFor)
}

// responded ends an outage.
func (o *outage) responded(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.responded, o.mu.until = now, time.Time{}
}

// exhausted records a call that has given up. It is an outage unless another call got a response meanwhile.
func (o *outage) exhausted(began, now time.Time, retryFor time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.responded.Before(began) {
		o.mu.until = now.Add(retryFor)
	}
}
