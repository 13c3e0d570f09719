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

// A Side is one side disk: a directory that any number of logs fail over to.
// Each journal has a writer while it is written: it takes everything that waits,
// writes it, syncs once, and responds. So a log whose primary is healthy costs
// the side disk nothing, and no log waits for the sync of another. A prober
// (probe.go) knows how the disk is while nothing is written to it.
//
// Safe for concurrent use. No method but OpenSide and Close waits for the disk.
type Side struct {
	dir   string
	fs    vfs.FS
	clock clock

	mu struct {
		sync.Mutex
		journals map[*journal]struct{} // in use by a log
		headroom int64                 // bytes that journals may still allocate beyond their budgets
		health   health
		closed   bool
	}
	made *sync.Cond // with mu: a journal's making has ended
	// makers are journals that need a file created or removed; depth 64, sent by the writer,
	// by logs that open a journal and by the maker itself; never closed.
	makers chan *journal
	probed chan struct{} // closed by the prober after its first probe
	done   sync.WaitGroup
	stop   chan struct{} // closed by Close
}

// An inFlight is a call on the disk that has not come back.
type inFlight struct {
	since time.Time // zero: there is none
	bytes int       // that it has to bring to the disk
}

func (f inFlight) age(now time.Time) time.Duration {
	if f.since.IsZero() {
		return 0
	}
	return now.Sub(f.since)
}

// OpenSide opens a side disk's directory, which must exist and be writable: it
// writes and syncs a few bytes there. ErrHung where the disk does not answer
// before ctx is done, ErrSideUnusable where it says no; both name the
// directory. A caller that is to run all the same goes on with AwaitSide.
func OpenSide(ctx context.Context, fsys vfs.FS, dir string) (*Side, error) {
	s := AwaitSide(fsys, dir)
	select {
	case <-s.probed:
		if err := s.Err(); err != nil {
			return nil, errors.Join(err, s.Close(ctx))
		}
		return s, nil
	case <-ctx.Done():
		s.halt() // its goroutines end when the disk lets them
		return nil, fmt.Errorf("%w: the side directory %s did not respond in time: %w", ErrHung, dir, ctx.Err())
	}
}

// AwaitSide opens a side disk that may be missing, failing or hanging. Logs on
// it run without failover until it is well, and say so in their status. It
// never waits.
func AwaitSide(fsys vfs.FS, dir string) *Side {
	if fsys == nil {
		fsys = vfs.OS{}
	}
	s := &Side{
		dir: filepath.Clean(dir), fs: fsys, makers: make(chan *journal, 64),
		probed: make(chan struct{}), stop: make(chan struct{}),
	}
	s.made = sync.NewCond(&s.mu.Mutex)
	s.mu.journals = map[*journal]struct{}{}
	s.clock.start()
	s.done.Go(s.runMaker)
	s.done.Go(s.runProber)
	return s
}

// Dir is the side's directory.
func (s *Side) Dir() string { return s.dir }

// Close waits for the calls in progress and stops the side's goroutines. Every
// log that uses the side must be closed before. ErrHung when the disk does not
// let go before ctx is done; the process should end then.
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

// Overdue is how long the call in progress has been going on; 0 while idle.
func (s *Side) Overdue() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	return max(s.writingLocked(now), s.mu.health.probing.age(now))
}

// writingLocked is the age of the oldest journal write in progress.
func (s *Side) writingLocked(now time.Time) (oldest time.Duration) {
	for j := range s.mu.journals {
		oldest = max(oldest, j.writing.age(now))
	}
	return oldest
}

// A journalWrite is a piece of a chain on its way to the side.
type journalWrite struct {
	journal *journal
	epoch   uint64
	ops     []*op
	durable seq // newest operation known to be durable in this epoch's chain; 0: none
	fenced  seq // files whose newest record it covers may be used again
	// result is called by the writer, without locks, when all of ops are
	// durable or when err says why they are not. took is the time on the disk.
	result func(epoch uint64, upTo seq, took time.Duration, err error)
}

// write queues w. It never waits.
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

// groupBytes bounds what one sync carries, so that the first to wait does not
// wait for megabytes of others.
const groupBytes = 4 << 20

// take removes what waits from the queue, up to groupBytes, and starts the clock. The writer exits if it gets nothing.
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
		j.writing = inFlight{since: s.clock.now(), bytes: size}
	} else {
		j.waiting = nil
	}
	return batch
}

// writeBatch writes and syncs a batch, and answers each of it. What a journal's
// sync did not bring to the disk may be lost though a later sync succeeds: the
// chain is cut there.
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

// wrote notes that the call in progress has come back.
func (s *Side) wrote(j *journal, took time.Duration, errs []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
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
		s.mu.health.syncs.add(took)
	}
}

// runMaker creates journal files before they are needed, and removes them afterwards, concurrently with the writers.
func (s *Side) runMaker() {
	for {
		select {
		case j := <-s.makers:
			j.resize(s)
		case <-s.stop:
			return
		}
	}
}

// forget waits until no call on j is outstanding and closes it. The log that
// owns j must have stopped writing. ErrHung, with j left as it is, when the side
// does not come back before ctx is done.
func (s *Side) forget(ctx context.Context, j *journal) error {
	done := make(chan error, 1) // sent by the goroutine below, once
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
		for j.making {
			s.made.Wait()
		}
		held := journal{files: j.files, lock: j.lock} // of two that waited for it, one closes it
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

// sideDir is where the journal of a log lives on a side disk.
func sideDir(side, store, partition string) string {
	return filepath.Join(side, "side", store, partition)
}
