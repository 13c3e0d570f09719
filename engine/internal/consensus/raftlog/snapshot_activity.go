// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// failureMemory is how long a failed write counts unless a snapshot succeeds. The compactor retries sooner, but raft may have
// nothing to write.
const failureMemory = 3 * fullSnapshotInterval

// activity records the I/O of snapshots for the verdict on the store. A failed read is damage, and is reported as such.
// The zero value is idle.
type activity struct {
	mu struct {
		sync.Mutex
		calls    []time.Time // when those in progress began, the oldest first
		failure  error
		failedAt time.Time
	}
}

// begin records a call on the disk until end is called.
func (a *activity) begin() (end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	began := time.Now()
	a.mu.calls = append(a.mu.calls, began)
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		i := slices.IndexFunc(a.mu.calls, began.Equal)
		a.mu.calls = slices.Delete(a.mu.calls, i, i+1)
	}
}

// write runs a call that changes the disk, and records its failure.
func (a *activity) write(call func() error) error {
	defer a.begin()()
	err := call()
	if err != nil {
		a.setFailure(err)
	}
	return err
}

func (a *activity) setFailure(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.failure = err
	a.mu.failedAt = time.Now()
}

func (a *activity) facts() (f health.SnapshotFacts) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.calls) > 0 {
		f.Call = time.Since(a.mu.calls[0])
	}
	if err := a.mu.failure; err != nil && time.Since(a.mu.failedAt) < failureMemory {
		f.WriteError = err.Error()
		f.NoSpace = errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	}
	return f
}

// watch returns an openFunc whose calls and reads are recorded.
func (a *activity) watch(open openFunc) openFunc {
	return func(path string) (vfs.File, error) {
		defer a.begin()()
		file, err := open(path)
		if err != nil {
			return nil, err
		}
		return watchedFile{file, a}, nil
	}
}

type watchedFile struct {
	vfs.File
	activity *activity
}

// ReadAt implements io.ReaderAt.
func (f watchedFile) ReadAt(b []byte, offset int64) (int, error) {
	defer f.activity.begin()()
	return f.File.ReadAt(b, offset)
}
