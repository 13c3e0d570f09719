// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The prober measures a side disk's health by writing and syncing a few bytes of the preallocated file
// <side>/side/.probe. It does so when the disk is opened, every probeRetry while it is unhealthy, and after it has been
// idle for probeIdle. A disk that is in use is not probed, because journal writes give the same information.
//
// The file contains a random ID. Between probes, the prober opens the file by path and compares the IDs. A different or
// missing ID means that another file system is now at that path, where a restart would not find the records of the open
// journals. The disk is then unused until the journals have been reopened by path.

const (
	probeRetry = time.Second
	probeIdle  = 30 * time.Second
	// probeTimeout is how long a probe may take before the disk counts as stalled. It is generous, because the first
	// probe creates the file.
	probeTimeout = time.Second
	// minSideThroughput is the lowest throughput, in bytes per second, at which a side disk does not count as stalled.
	minSideThroughput = 8 << 20
)

const (
	probeName = ".probe"
	probeSize = 4096
	probeID   = 512 // offset of the ID; probes write only before it

	probeIDLen = 26 // the length of rand.Text
)

// A health is the known state of a side disk. The Side's mutex guards it.
type health struct {
	probing inFlight
	known   bool          // at least one probe has completed
	err     error         // error of the latest probe, or of a later write
	used    time.Time     // time of the latest successful write
	syncs   recent        // latencies of probes and journal writes
	latest  time.Duration // how long the latest write took, less the allowance for its size; a quicker probe lowers it
	wanted  bool          // a log depends on a current latency
	mounts  uint64        // how often the path has led to another file system
}

// Err returns the error of the latest probe or write. It is nil for a disk that is healthy or stalled.
func (s *Side) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.health.err
}

// stalled reports whether a call on the side disk has taken longer than patience, plus an allowance for its size.
func (s *Side) stalled(patience time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	for j := range s.mu.journals {
		if j.writing.age(now) > patience+perByte(j.writing.bytes) {
			return true
		}
	}
	return s.mu.health.probing.age(now) > max(patience, probeTimeout)
}

// wasLate reports whether the latest successful write, and every probe since, took longer than patience.
func (s *Side) wasLate(patience time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.health.latest > patience
}

// latency returns the recent duration of a sync.
func (s *Side) latency() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.health.syncs.sustained()
}

// remeasure requests a probe unless the disk has just been written.
func (s *Side) remeasure() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.health.wanted = true
}

func perByte(n int) time.Duration { return time.Duration(n) * time.Second / minSideThroughput }

// check returns why logs must not rely on the side disk, or nil if it is healthy.
func (s *Side) check(patience time.Duration) error {
	if s.stalled(patience) {
		return fmt.Errorf("%w: the side disk %s has not responded for %s", ErrHung, s.dir, s.Overdue().Round(time.Millisecond))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.health.known {
		return fmt.Errorf("the side disk %s has not responded yet", s.dir)
	}
	return s.mu.health.err
}

// mounts returns how often the prober has found another file system at the disk's path. A journal that was opened at a
// different count must be reopened.
func (s *Side) mounts() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.health.mounts
}

func (s *Side) runProber() {
	var file vfs.File
	t := time.NewTimer(0)
	defer t.Stop()
	for first := true; ; first = false {
		select {
		case <-t.C:
		case <-s.stop:
			if file != nil {
				_ = file.Close() // the file holds no needed data
			}
			return
		}
		if s.probeDue(s.clock.now()) {
			file = s.probe(file)
		} else if file != nil {
			file = s.checkPath(file)
		}
		if first {
			close(s.probed)
		}
		t.Reset(probeRetry)
	}
}

// probeDue reports whether a probe is due, and if so records its start.
func (s *Side) probeDue(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.mu.health
	idle := probeIdle
	if h.wanted {
		idle, h.wanted = probeRetry, false
	}
	if h.known && h.err == nil && (now.Sub(h.used) < idle || s.writingLocked(now) > 0) {
		return false
	}
	h.probing = inFlight{since: s.clock.begin()}
	return true
}

// probe writes and syncs the probe file, and opens it first if file is nil. It returns the open file, or nil after an
// error.
func (s *Side) probe(file vfs.File) vfs.File {
	var start time.Time
	err := func() (err error) {
		if file == nil {
			if file, err = s.openProbe(); err != nil {
				return err
			}
			if err := ensureProbeID(file); err != nil {
				return err
			}
		}
		start = s.clock.now()
		stamp := binary.LittleEndian.AppendUint64(nil, uint64(time.Now().UnixNano()))
		if _, err := file.WriteAt(stamp, 0); err != nil {
			return err
		}
		return file.SyncData()
	}()
	if err != nil && file != nil {
		_ = file.Close() // err is the more useful error
		file = nil
	}
	if errors.Is(err, vfs.ErrUnreadable) {
		_ = s.fs.Remove(filepath.Join(s.dir, "side", probeName)) // it holds no needed data; the next probe creates it, or fails again
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.mu.health
	h.probing, h.known = inFlight{}, true
	if h.err = sideAdvice(s.dir, err); err == nil {
		h.used = s.clock.now()
		took := h.used.Sub(start)
		h.latest = min(h.latest, took)
		h.syncs.add(took)
	}
	return file
}

// ensureProbeID writes a random ID to the file unless it has one. A file that a crash left incomplete is filled first.
func ensureProbeID(f vfs.File) error {
	id := make([]byte, probeIDLen)
	_, err := f.ReadAt(id, probeID)
	if errors.Is(err, io.EOF) {
		err = vfs.FillZero(f, probeSize)
	}
	if err != nil {
		return err
	}
	if bytes.IndexByte(id, 0) < 0 {
		return nil
	}
	_, err = f.WriteAt([]byte(rand.Text()), probeID)
	return err
}

// checkPath checks that the path of the probe file still leads to the open file. It returns the file if so, and otherwise
// closes it and returns nil.
func (s *Side) checkPath(file vfs.File) vfs.File {
	s.mu.Lock()
	s.mu.health.probing = inFlight{since: s.clock.begin()}
	s.mu.Unlock()
	open, there := make([]byte, probeIDLen), make([]byte, probeIDLen)
	_, err := file.ReadAt(open, probeID)
	if err == nil {
		err = s.readProbe(there)
	}
	if err == nil && !bytes.Equal(there, open) {
		err = errors.New("the open file system was unmounted or replaced by another one. The path is used again once it is healthy")
	}
	if err != nil {
		_ = file.Close() // the file holds no needed data
		file = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.mu.health
	h.probing = inFlight{}
	if err != nil {
		h.err = sideAdvice(s.dir, err)
		h.mounts++
	}
	return file
}

// readProbe opens the probe file by path and reads its ID.
func (s *Side) readProbe(id []byte) error {
	f, err := s.fs.Open(filepath.Join(s.dir, "side", probeName))
	if err != nil {
		return err
	}
	_, err = f.ReadAt(id, probeID)
	return errors.Join(err, f.Close())
}

// openProbe opens or creates the probe file. It never creates the side directory itself, whose absence means that the
// disk is not mounted.
func (s *Side) openProbe() (vfs.File, error) {
	if _, err := s.fs.List(s.dir); err != nil {
		return nil, err
	}
	dir := filepath.Join(s.dir, "side")
	if err := s.fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, probeName)
	f, err := s.fs.OpenReadWrite(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	if f, err = s.fs.Create(path); err != nil {
		return nil, err
	}
	if err := vfs.FillZero(f, probeSize); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if err := s.fs.SyncDir(dir); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// sideAdvice wraps an error of a side directory in ErrSideUnusable, and adds the remedy.
func sideAdvice(dir string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: the directory %s does not exist. Mount the side disk, or create the directory on it: %w", ErrSideUnusable, dir, err)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: %s is read-only. Mount it read-write. If the kernel remounted it read-only, run fsck and check the disk for errors: %w", ErrSideUnusable, dir, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %s is not writable. Change its owner to the user of this process: %w", ErrSideUnusable, dir, err)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w: %s is full. Free up space on the side disk: %w", ErrSideUnusable, dir, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrSideUnusable, dir, err)
}
