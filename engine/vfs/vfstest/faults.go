// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfstest

import (
	"io"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A Fault specifies which calls fail, and how. Use the system's errors, such as syscall.EIO, syscall.ENOSPC or
// syscall.EROFS.
type Fault struct {
	Match
	// Err is the error that the call returns. If nil, it is io.ErrShortWrite, for use with Short.
	Err error
	// Skip is the number of matching calls that succeed before the first failure.
	Skip int
	// Times is the number of calls that fail, or 0 for no limit.
	Times int
	// Short is the number of bytes that a failing Write still writes. Other failing calls have no effect.
	Short int
	// Lost makes a failing SyncData on a Mem lose the unsynced data: it stays readable and the next sync succeeds, but
	// it never becomes durable. Linux behaves this way, because it marks a page clean after a failed writeback.
	Lost bool
}

// Faults is a disk that fails on demand, and keeps a trace of the calls. Safe
// for concurrent use.
type Faults struct {
	*wrapper

	mu struct {
		sync.Mutex
		faults []*Injected
		trace  []string
		traced Match
		tracer bool
	}
	// step serializes the calls of hook.
	step struct {
		sync.Mutex
		n    int
		hook func(step int, op Op)
	}
}

// NewFaults wraps inner. No call fails until Add is called.
func NewFaults(inner vfs.FS) *Faults {
	f := &Faults{}
	f.wrapper = &wrapper{inner: inner, around: f.around}
	return f
}

// Injected is a fault that was added.
type Injected struct {
	f     *Faults
	fault Fault
	seen  int
	hits  int
}

// Add injects a fault. If several match a call, the oldest one that is not exhausted applies, and the newer ones do not
// count the call.
func (f *Faults) Add(fault Fault) *Injected {
	in := &Injected{f: f, fault: fault}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.faults = append(f.mu.faults, in)
	return in
}

// Hits returns the number of calls that the fault has failed.
func (in *Injected) Hits() int {
	in.f.mu.Lock()
	defer in.f.mu.Unlock()
	return in.hits
}

// Remove removes the fault.
func (in *Injected) Remove() {
	in.f.mu.Lock()
	defer in.f.mu.Unlock()
	in.f.mu.faults = slices.DeleteFunc(in.f.mu.faults, func(o *Injected) bool { return o == in })
}

// Clear removes all faults.
func (f *Faults) Clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.faults = nil
}

// Trace starts recording matching calls, one line each, in the order in which they start. A failed call includes its
// error.
func (f *Faults) Trace(m Match) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.tracer, f.mu.traced = true, m
}

// TakeTrace returns the lines since the last TakeTrace.
func (f *Faults) TakeTrace() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	lines := f.mu.trace
	f.mu.trace = nil
	return lines
}

// OnChange sets a hook that runs before each call in Changes, with the call's number, starting at 0. Hook calls are
// serialized, so hook must not call f. Set it before the first call.
func (f *Faults) OnChange(hook func(step int, op Op)) {
	f.step.Lock()
	defer f.step.Unlock()
	f.step.hook = hook
}

func (f *Faults) around(op Op, inner vfs.File, do func(int) error) error {
	if op.Kind&Changes != 0 {
		f.announce(op)
	}
	fault, failing := f.decide(op)
	if !failing {
		return do(all)
	}
	err := fault.Err
	if err == nil {
		err = io.ErrShortWrite
	}
	if op.Kind == Write && fault.Short > 0 {
		if werr := do(fault.Short); werr != nil {
			return werr
		}
	}
	if op.Kind == SyncData && fault.Lost {
		loseUnsynced(inner)
	}
	if op.Kind == Close {
		_ = do(all) // close releases the descriptor even if it fails
	}
	return err
}

func (f *Faults) announce(op Op) {
	f.step.Lock()
	defer f.step.Unlock()
	if f.step.hook != nil {
		f.step.hook(f.step.n, op)
	}
	f.step.n++
}

// decide counts and traces op.
func (f *Faults) decide(op Op) (fault Fault, failing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, in := range f.mu.faults {
		if !in.fault.matches(op) || in.fault.Times > 0 && in.hits == in.fault.Times {
			continue
		}
		if in.seen++; in.seen > in.fault.Skip {
			in.hits++
			fault, failing = in.fault, true
		}
		break
	}
	if f.mu.tracer && f.mu.traced.matches(op) {
		line := op.String()
		if failing {
			line += ": fails"
			if fault.Err != nil {
				line += ": " + fault.Err.Error()
			}
		}
		f.mu.trace = append(f.mu.trace, line)
	}
	return fault, failing
}

// Forgetful simulates code that omits calls: matching calls do nothing and succeed. Use it to show that a test detects
// a missing sync. It affects only calls that return nothing but an error.
func Forgetful(inner vfs.FS, m Match) vfs.FS {
	return &wrapper{inner: inner, around: func(op Op, _ vfs.File, do func(int) error) error {
		if op.Kind&(Rename|Remove|MkdirAll|Allocate|Truncate|Syncs) != 0 && m.matches(op) {
			return nil
		}
		return do(all)
	}}
}
