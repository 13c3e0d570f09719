// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Restart backoff.
const (
	// FirstDelay is the delay before a restart after the first unexpected exit.
	FirstDelay = 200 * time.Millisecond
	// LastDelay is the maximum delay. The delay doubles with each consecutive exit.
	LastDelay = 10 * time.Second
	// Well is how long an engine must run to reset the backoff.
	Well = 20 * time.Second
)

// facts are the inputs of decide.
type facts struct {
	now     time.Time
	wanted  bool // the desired state is running
	ready   bool // its configuration and directories are ready
	present bool // a process exists, alive or held in the kernel
	// replace is set while the current process is to be replaced by a new one.
	replace    bool
	terminated time.Time // when it was sent SIGTERM, or zero
	killed     bool      // it was sent SIGKILL
	failures   int       // consecutive unexpected exits
	exited     time.Time // time of the last unexpected exit
	stopBound  time.Duration
}

type action int

const (
	rest action = iota
	launch
	terminate
	kill
)

// decide returns the action to take now, and when to decide again if no event occurs. The zero time means never.
func decide(f facts) (action, time.Time) {
	if f.present {
		switch {
		case f.wanted && !f.replace:
			return rest, time.Time{}
		case f.terminated.IsZero():
			return terminate, f.now.Add(f.stopBound)
		case f.killed: // blocked in the kernel, so another signal would not help
			return rest, time.Time{}
		case f.now.Before(f.terminated.Add(f.stopBound)):
			return rest, f.terminated.Add(f.stopBound)
		default:
			return kill, time.Time{}
		}
	}
	if !f.wanted || !f.ready {
		return rest, time.Time{}
	}
	if at := f.exited.Add(backoff.Delay(f.failures)); f.failures > 0 && f.now.Before(at) {
		return rest, at
	}
	return launch, time.Time{}
}

// backoff is the delay after consecutive exits.
var backoff = retry.Backoff{Min: FirstDelay, Max: LastDelay}
