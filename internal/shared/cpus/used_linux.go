// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpus

import (
	"time"

	"golang.org/x/sys/unix"
)

func usedTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // every kernel has this clock
	return time.Duration(t.Nano())
}
