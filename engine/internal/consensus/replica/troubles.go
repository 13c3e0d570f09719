// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
)

// stallMemory is how long a leader whose disks have stalled stays unfit, so that a short stall is not missed.
const stallMemory = 3 * time.Second

// troubles is what the watchdog has observed about this server as the leader. Only the watchdog writes it. Requests and the
// status read it without waiting for the watchdog.
type troubles struct {
	staysFull     atomic.Bool                   // it is short of space, and has found no successor in time
	majority      atomic.Pointer[majoritySpace] // nil unless it leads
	stalledAt     atomic.Pointer[time.Time]     // when its disks were last stalled
	steppedDownAt atomic.Pointer[time.Time]     // when it last stepped down because nothing was committed
	commitWait    atomic.Pointer[commitWait]    // nil unless it leads and has uncommitted entries
}

// recent returns why this server should not lead again yet, or the empty string.
func (t *troubles) recent() string {
	stalledAt := t.stalledAt.Load()
	steppedDownAt := t.steppedDownAt.Load()
	switch {
	case stalledAt != nil && time.Since(*stalledAt) < stallMemory:
		return "its disks are stalled"
	case steppedDownAt != nil && time.Since(*steppedDownAt) < placement.ForgetTroubleAfter:
		return "it recently stepped down because it could not commit"
	}
	return ""
}
