// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import "syscall"

// yieldThread lets the kernel run any other thread that waits for this CPU.
func yieldThread() { _, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) } // it cannot fail
