// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

// Refusal returns the error of a call on a disk that has one of the DiskFaults, or nil.
func (f Fault) Refusal(call iohook.Call) error {
	switch {
	case call.Op == iohook.Read:
		return nil
	case f == WriteError && call.Op != iohook.Reopen:
		return syscall.EIO
	case f == ReadOnly:
		return syscall.EROFS
	case f == Full && Growth(call) > 0:
		return syscall.ENOSPC
	}
	return nil
}

// Growth returns the bytes that a call needs. It assumes that a new name, and every write of a library, need at least one.
func Growth(call iohook.Call) int64 {
	switch {
	case call.Op != iohook.Create && call.Op != iohook.Write && call.Op != iohook.Allocate:
		return 0
	case call.File == nil:
		return max(call.Len, 1)
	}
	info, err := call.File.Stat()
	if err != nil { // the file is closed, so the call will fail
		return 0
	}
	return max(call.Off+call.Len-info.Size(), 0)
}

// FreeBytes returns the space that a fault leaves, if it takes any.
func (f Fault) FreeBytes() (free int64, limited bool) {
	if f == NearlyFull {
		return NearlyFullBytes, true
	}
	return 0, f == Full
}

// CheckReadCall is CheckRead as an iohook.Hook.
func CheckReadCall(call iohook.Call) error {
	if call.Op != iohook.Read {
		return nil
	}
	file, err := os.Open(call.Path) // the caller's descriptor may accept only aligned reads
	if err != nil {
		return CheckRead(call.File, call.Off, call.Len)
	}
	defer file.Close()
	return CheckRead(file, call.Off, call.Len)
}

// Pause turns a way to stall a disk into the fault Pauses, which lasts until end is called or ctx is done.
func Pause(ctx context.Context, stall func() (end func())) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	sleep := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	var pausing sync.WaitGroup
	pausing.Go(func() {
		for ctx.Err() == nil {
			resume := stall()
			sleep(PauseTime)
			resume()
			sleep(PausePeriod - PauseTime)
		}
	})
	return func() {
		cancel()
		pausing.Wait()
	}
}
