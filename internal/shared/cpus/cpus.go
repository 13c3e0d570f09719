// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cpus determines how much CPU time a process has: on how many CPUs it may run ([Count]), and the quota of its cgroup
// ([Meter]). Both are separate from the number of Go's processors, which an engine raises above them.
package cpus

import (
	"runtime"
	"sync"
)

// spareProcessors is how many goroutines can run in addition to one for each CPU.
const spareProcessors = 2

var count = sync.OnceValue(func() int { return runtime.GOMAXPROCS(0) })

// Count returns how many CPUs the process may use concurrently. Like Go's default for GOMAXPROCS, it follows the quota of a
// cgroup, but rounds it up to a whole number of at least 2.
func Count() int { return count() }

// AddSpareProcessors raises GOMAXPROCS above Count. Go polls the network and runs timers promptly only while a processor is idle,
// and a goroutine that wakes has to wait for one. With spare ones, a write immediately gets a thread, which the kernel prefers to
// those that have been busy.
func AddSpareProcessors() { runtime.GOMAXPROCS(Count() + spareProcessors) }
