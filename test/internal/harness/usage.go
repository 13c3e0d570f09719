// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Usage is the resource usage of processes since their start. Sizes are in bytes.
type Usage struct {
	CPU      time.Duration
	Sleeps   int64 // voluntary context switches
	Resident int64
	Peak     int64 // of Resident
}

// Total returns the sum of the usage of running processes.
func Total(processes ...*Process) (u Usage, err error) {
	for _, p := range processes {
		cpu, err := p.CPU()
		if err != nil {
			return u, err
		}
		u.CPU += cpu
		u.Resident += field(p.path("status"), "VmRSS") << 10
		u.Peak += p.Peak()
		threads, _ := filepath.Glob(p.path("task/*/status")) // the pattern is valid
		for _, thread := range threads {
			u.Sleeps += field(thread, "voluntary_ctxt_switches")
		}
	}
	return u, nil
}

// CPU returns the CPU time of the process. It reads the process's CPU clock, because /proc counts in steps of 10 ms.
func (p *Process) CPU() (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED; see clock_getcpuclockid(3)
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^p.PID()<<3|scheduled), &t); err != nil {
		return 0, fmt.Errorf("reading the CPU clock of process %d: %w", p.PID(), err)
	}
	return time.Duration(t.Nano()), nil
}

// Written returns the bytes that the process has written to files and TCP connections, or 0 if it has exited.
func (p *Process) Written() int64 { return field(p.path("io"), "wchar") }

// Peak returns the peak resident memory of the process in bytes, or 0 if it has exited.
func (p *Process) Peak() int64 { return field(p.path("status"), "VmHWM") << 10 }

// ResetPeak sets the peak memory of the process to its resident memory.
func (p *Process) ResetPeak() error { return os.WriteFile(p.path("clear_refs"), []byte("5"), 0) }

// Sockets returns the number of open sockets of the process, or 0 if it has exited.
func (p *Process) Sockets() (n int) {
	descriptors, _ := filepath.Glob(p.path("fd/*")) // the pattern is valid
	for _, descriptor := range descriptors {
		if target, _ := os.Readlink(descriptor); strings.HasPrefix(target, "socket:") {
			n++
		}
	}
	return n
}

func (p *Process) path(name string) string { return fmt.Sprintf("/proc/%d/%s", p.PID(), name) }

// field returns a numeric field of a file in /proc, or 0 if its process or thread has exited.
func field(file, name string) (n int64) {
	all, _ := os.ReadFile(file)
	_, rest, _ := strings.Cut(string(all), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
