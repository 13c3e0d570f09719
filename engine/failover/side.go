// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A Side is one side disk: a directory to which any number of logs fail over. Each journal has its own writer while it
// has pending writes. The writer takes all waiting records, writes them, syncs once and reports the result. A log with
// a healthy primary therefore causes no I/O on the side disk, and no log waits for another log's sync. A prober
// (probe.go) monitors the disk while it is idle.
//
// A Side is safe for concurrent use. Only OpenSide and Close wait for the disk.
type Side struct {
	dir   string
	fs    vfs.FS
	clock clock

	mu struct {
		sync.Mutex
		journals map[*journal]struct{} // in use by a log
		headroom int64                 // bytes that journals may still allocate beyond their budgets
		free     *int64                // bytes that the disk has left; nil if unknown
		health   health
		closed   bool
	}
	allocated *sync.Cond // uses mu; signals that the allocator has finished a request
	// allocRequests carries the journals that need a file created or removed to the allocator. It has depth 64 and is never
	// closed. Writers, logs and the allocator itself send on it.
	allocRequests chan *journal
	probed        chan struct{} // closed by the prober after its first probe
	done          sync.WaitGroup
	stop          chan struct{} // closed by Close
}

// An inFlight is a call on a disk that has not returned yet.
type inFlight struct {
	since time.Time // zero if no call is in flight
	bytes int       // the number of bytes that it writes
}

func (f inFlight) age(now time.Time) time.Duration {
	if f.since.IsZero() {
		return 0
	}
	return now.Sub(f.since)
}

// OpenSide opens the directory of a side disk, and writes and syncs a few bytes to check it. It returns ErrSideUnusable
// if the directory is missing or not writable, and ErrHung if the disk does not respond before ctx is done. To run
// despite such an error, use AwaitSide.
func OpenSide(ctx context.Context, fsys vfs.FS, dir string) (*Side, error) {
	s := AwaitSide(fsys, dir)
	select {
	case <-s.probed:
		if err := s.Err(); err != nil {
			return nil, errors.Join(err, s.Close(ctx))
		}
		return s, nil
	case <-ctx.Done():
		s.halt() // its goroutines exit when their calls return
		return nil, fmt.Errorf("%w: the side directory %s did not respond in time: %w", ErrHung, dir, ctx.Err())
	}
}

// AwaitSide opens a side disk that may be missing, failing or stalled, without waiting for it. Its logs run without
// failover until it is healthy, and report that in their status.
func AwaitSide(fsys vfs.FS, dir string) *Side {
	if fsys == nil {
		fsys = vfs.OS{}
	}
	s := &Side{
		dir: filepath.Clean(dir), fs: vfs.Classified(fsys), allocRequests: make(chan *journal, 64),
		probed: make(chan struct{}), stop: make(chan struct{}),
	}
	s.allocated = sync.NewCond(&s.mu.Mutex)
	s.mu.journals = map[*journal]struct{}{}
	s.clock.start(&s.mu.Mutex, s.idleLocked)
	s.done.Go(s.runAllocator)
	s.done.Go(s.runProber)
	return s
}

// Dir returns the directory on the side disk.
func (s *Side) Dir() string { return s.dir }

// Close waits for calls in flight and stops the Side's goroutines. All logs that use it must be closed first. It
// returns ErrHung if a call does not return before ctx is done; the process should then exit.
func (s *Side) Close(ctx context.Context) error {
	s.halt()
	ended := make(chan struct{})
	go func() {
		s.done.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: closing the side disk %s: %w", ErrHung, s.dir, ctx.Err())
	}
}

func (s *Side) halt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.closed {
		s.mu.closed = true
		close(s.stop)
		s.clock.stop()
	}
}

// Overdue returns the age of the oldest call in flight, or 0 if the disk is idle.
func (s *Side) Overdue() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	return max(s.writingLocked(now), s.mu.health.probing.age(now))
}

// writingLocked returns the age of the oldest journal write in flight.
func (s *Side) writingLocked(now time.Time) (oldest time.Duration) {
	for j := range s.mu.journals {
		oldest = max(oldest, j.writing.age(now))
	}
	return oldest
}

// idleLocked reports whether no journal write and no probe is in flight.
func (s *Side) idleLocked() bool {
	for j := range s.mu.journals {
		if j.hasWriter {
			return false
		}
	}
	return s.mu.health.probing.since.IsZero()
}

// A journalWrite is a request to append operations to a journal.
type journalWrite struct {
	journal *journal
	epoch   uint64
	ops     []*op
	durable seq // the newest operation known to be durable in this epoch's chain, or 0
	fenced  seq // files without records above this may be reused
	// result is called by the writer, without locks held, when all ops are durable or the write has failed. took is the
	// duration of the write and the sync.
	result func(epoch uint64, upTo seq, took time.Duration, err error)
}

// write queues w without blocking, and starts the journal's writer if necessary.
func (s *Side) write(w *journalWrite) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := w.journal
	j.waiting = append(j.waiting, w)
	if !j.hasWriter && !s.mu.closed {
		j.hasWriter = true
		s.done.Go(func() {
			for batch := s.take(j); len(batch) > 0; batch = s.take(j) {
				s.writeBatch(j, batch)
			}
		})
	}
}

// groupBytes limits the size of one sync, so that the oldest waiter is not delayed by megabytes of later writes.
const groupBytes = 4 << 20

// take dequeues about groupBytes of waiting writes, and records the start of the call. The writer exits if the result
// is empty.
func (s *Side) take(j *journal) []*journalWrite {
	s.mu.Lock()
	defer s.mu.Unlock()
	size, n := 0, 0
	for n < len(j.waiting) && (n == 0 || size < groupBytes) {
		for _, o := range j.waiting[n].ops {
			size += o.size
		}
		n++
	}
	batch := j.waiting[:n:n]
	j.waiting = j.waiting[n:]
	if j.hasWriter = n > 0; j.hasWriter {
		j.writing = inFlight{since: s.clock.begin(), bytes: size}
	} else {
		j.waiting = nil
	}
	return batch
}

// writeBatch writes and syncs a batch, and reports the result of each write. A failed sync breaks the chain, because
// its data may be lost even if a later sync succeeds.
func (s *Side) writeBatch(j *journal, batch []*journalWrite) {
	start := s.clock.now()
	errs := make([]error, len(batch))
	for i, w := range batch {
		errs[i] = j.append(s, w)
	}
	for f := range j.wrote {
		if err := f.file.SyncData(); err != nil {
			err = j.cut(err)
			for i := range errs {
				errs[i] = errors.Join(errs[i], err)
			}
		}
	}
	took := s.clock.since(start)
	s.wrote(j, took, errs)
	for i, w := range batch {
		var upTo seq
		if n := len(w.ops); n > 0 {
			upTo = w.ops[n-1].seq
		}
		w.result(w.epoch, upTo, took, errs[i])
	}
	clear(j.wrote)
}

// wrote records the completion of the writer's call.
func (s *Side) wrote(j *journal, took time.Duration, errs []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	allowance := perByte(j.writing.bytes)
	j.writing = inFlight{}
	for f := range j.wrote {
		f.outstanding = false
		if errors.Join(errs...) == nil {
			f.synced = f.used
		}
	}
	for _, err := range errs {
		if err != nil && !errors.Is(err, ErrJournalFull) {
			s.mu.health.err = err
			return
		}
	}
	if len(j.wrote) > 0 {
		s.mu.health.used = s.clock.now()
		s.mu.health.latest = took - allowance
		s.mu.health.syncs.add(took)
	}
}

// runAllocator is the allocator. It creates journal files before they are needed and removes surplus ones, concurrently
// with the writers.
func (s *Side) runAllocator() {
	for {
		select {
		case j := <-s.allocRequests:
			j.resize(s)
		case <-s.stop:
			return
		}
	}
}

// closeJournal waits for all calls on j and closes it. The log that owns j must have stopped writing. It returns ErrHung if
// the disk does not respond before ctx is done.
func (s *Side) closeJournal(ctx context.Context, j *journal) error {
	done := make(chan error, 1) // the goroutine below sends at most once
	go func() {
		written := make(chan struct{}) // closed by the writer
		s.write(&journalWrite{journal: j, result: func(uint64, seq, time.Duration, error) { close(written) }})
		select {
		case <-written:
		case <-s.stop:
			return
		}
		s.mu.Lock()
		j.closed = true
		for j.allocating {
			s.allocated.Wait()
		}
		held := journal{files: j.files, lock: j.lock} // only one of several callers gets the files
		j.files, j.lock = nil, nil
		delete(s.mu.journals, j)
		s.mu.Unlock()
		done <- held.Close()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: closing the side journal %s: %w", ErrHung, j.dir, ctx.Err())
	}
}

// sideDir returns the directory of a log's journal on a side disk.
func sideDir(side, store, partition string) string {
	return filepath.Join(side, "side", store, partition)
}
