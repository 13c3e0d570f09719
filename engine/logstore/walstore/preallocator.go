// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// fillChunk is the number of bytes of a spare that are written per sync.
const fillChunk = 1 << 20

// fillPause is the pause after each chunk, as a multiple of the time that the chunk took. Appends have priority, and a
// spare is needed only once per segment.
const fillPause = 4

// preallocator prepares the spare segment and removes dropped segments. It has one goroutine, which executes run until close
// is called. Its failures affect speed but not data: they are logged, and the next segment is created without a spare.
type preallocator struct {
	fs   vfs.FS
	dir  string
	size int64 // length of a spare
	log  hclog.Logger

	// wake has capacity 1 and is never closed. prepare, remove and close send to it without blocking.
	wake chan struct{}
	// done is closed when the goroutine exits.
	done chan struct{}

	mu struct {
		sync.Mutex
		wanted bool          // a spare should be prepared
		ready  bool          // Invariant: if set, the spare exists, is synced and has length size
		cold   bool          // the spare is from an earlier process, and may not be in the page cache
		ever   bool          // a spare has been ready at some time since open
		doomed []string      // files to remove
		making chan struct{} // non-nil while a spare is being filled; closed when it is finished or discarded
		yield  bool          // discard the spare that is being filled
		stop   bool
	}
}

func newPreallocator(fsys vfs.FS, dir string, size int64, log hclog.Logger) *preallocator {
	return &preallocator{
		fs: fsys, dir: dir, size: size, log: log,
		wake: make(chan struct{}, 1),
		done: make(chan struct{}),
	}
}

// adopt keeps a spare that an earlier process left, if it has the right length. It removes any other spare, including
// an unfinished one.
func (k *preallocator) adopt() error {
	if err := removeIfExists(k.fs, k.path(spareTmpName)); err != nil {
		return err
	}
	f, err := k.fs.Open(k.path(spareName))
	if err != nil {
		return removeIfExists(k.fs, k.path(spareName))
	}
	size, err := f.Size()
	_ = f.Close() // was open for reading only
	if err != nil || size != k.size {
		return removeIfExists(k.fs, k.path(spareName))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.ready, k.mu.ever, k.mu.cold = true, true, true
	return nil
}

func (k *preallocator) path(name string) string { return filepath.Join(k.dir, name) }

// hadSpare reports whether a spare has been ready at any time since open.
func (k *preallocator) hadSpare() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.ever
}

// hasSpare reports whether a spare is ready. It stays ready until takeSpare is called.
func (k *preallocator) hasSpare() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.ready
}

// takeSpare renames the spare to path if it is ready and has the given size. The caller must sync the directory. If the
// rename fails, the spare is abandoned.
func (k *preallocator) takeSpare(size int64, path string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.mu.ready || size != k.size {
		return false
	}
	k.mu.ready = false
	if err := k.fs.Rename(k.path(spareName), path); err != nil {
		k.log.Warn("cannot use the spare segment, creating a new one", "path", k.path(spareName), "error", err)
		return false
	}
	return true
}

// freeSpace discards the spare that is being filled, to free space for the next segment. It reports whether a finished
// spare is ready instead. Creating the next segment requests a spare again.
func (k *preallocator) freeSpace() (spare bool) {
	k.mu.Lock()
	making := k.mu.making
	k.mu.wanted, k.mu.yield = false, making != nil
	k.mu.Unlock()
	if making != nil {
		k.nudge()
		<-making
	}
	return k.hasSpare()
}

// prepare requests a spare.
func (k *preallocator) prepare() {
	k.mu.Lock()
	k.mu.wanted = true
	k.mu.Unlock()
	k.nudge()
}

// remove schedules the removal of a file.
func (k *preallocator) remove(path string) {
	k.mu.Lock()
	k.mu.doomed = append(k.mu.doomed, path)
	k.mu.Unlock()
	k.nudge()
}

func (k *preallocator) nudge() { notify(k.wake) }

// close completes pending removals and stops the goroutine. It waits for a chunk that is being written, so it blocks
// while the disk hangs.
func (k *preallocator) close() {
	k.mu.Lock()
	k.mu.stop = true
	k.mu.Unlock()
	k.nudge()
	<-k.done
}

// run is the background loop.
func (k *preallocator) run() {
	defer close(k.done)
	for range k.wake {
		stop := k.removeScheduled()
		if stop {
			return
		}
		k.mu.Lock()
		cold := k.mu.cold && k.mu.ready
		want := k.mu.wanted && !k.mu.ready
		k.mu.wanted, k.mu.cold = false, false
		if want {
			k.mu.making = make(chan struct{})
		}
		k.mu.Unlock()
		if cold {
			if err := k.warmSpare(); err != nil {
				k.log.Warn("cannot prefetch the spare segment; the first appends to it will be slower", "path", k.path(spareName), "error", err)
			}
			k.nudge() // handle requests that arrived meanwhile
		}
		if !want {
			continue
		}
		k.addSpare()
		k.nudge() // handle requests that arrived meanwhile
	}
}

// addSpare creates a spare, and removes the unfinished file on failure.
func (k *preallocator) addSpare() {
	ok, err := k.makeSpare()
	if err != nil {
		k.log.Warn("cannot prepare a spare segment; appends continue more slowly without it", "path", k.path(spareTmpName), "error", err)
	}
	ok = ok && err == nil
	if !ok {
		if err := removeIfExists(k.fs, k.path(spareTmpName)); err != nil {
			k.log.Warn("the incomplete spare segment remains until the log is reopened", "error", err)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.ready, k.mu.ever = ok, k.mu.ever || ok
	close(k.mu.making)
	k.mu.making, k.mu.yield = nil, false
}

// removeScheduled removes the scheduled files, and reports whether close was called.
func (k *preallocator) removeScheduled() (stop bool) {
	k.mu.Lock()
	doomed := k.mu.doomed
	k.mu.doomed = nil
	stop = k.mu.stop
	k.mu.Unlock()
	for _, path := range doomed {
		if err := removeIfExists(k.fs, path); err != nil {
			k.log.Warn("cannot remove a dropped segment; the next open tries again", "path", path, "error", err)
		}
	}
	return stop
}

// makeSpare fills spare.tmp in chunks, with pauses, and renames it. It returns false without an error if the store
// closes or needs the space.
func (k *preallocator) makeSpare() (ok bool, err error) {
	tmp := k.path(spareTmpName)
	if err := removeIfExists(k.fs, tmp); err != nil {
		return false, err
	}
	f, err := k.fs.Create(tmp)
	if err != nil {
		return false, err
	}
	defer func() {
		if cerr := f.Close(); err == nil {
			err = cerr
		}
	}()
	if err := f.Allocate(k.size); err != nil {
		return false, err
	}
	for off := int64(0); off < k.size; off += fillChunk {
		start := time.Now()
		if err := vfs.WriteZeros(f, off, min(off+fillChunk, k.size)); err != nil {
			return false, err
		}
		if err := f.SyncData(); err != nil {
			return false, err
		}
		if k.pause(fillPause * time.Since(start)) {
			return false, nil
		}
	}
	return true, k.fs.Rename(tmp, k.path(spareName))
}

// warmSpare reads the spare into the page cache in chunks, with pauses. An append to an uncached page would have to
// wait for the disk to read that page. It returns nil early if the store closes.
func (k *preallocator) warmSpare() (err error) {
	f, err := k.fs.Open(k.path(spareName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it became a segment meanwhile
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	chunk := make([]byte, fillChunk)
	for off := int64(0); off < k.size; off += fillChunk {
		start := time.Now()
		if _, err := f.ReadAt(chunk[:min(fillChunk, k.size-off)], off); err != nil {
			return err
		}
		if k.pause(fillPause * time.Since(start)) {
			return nil
		}
	}
	return nil
}

// pause pauses for d, while continuing to remove files. It reports whether the caller should abort its work.
func (k *preallocator) pause(d time.Duration) (stop bool) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			return k.removeScheduled() || k.shouldDiscard()
		case <-k.wake:
			if k.removeScheduled() {
				k.nudge() // so that run wakes up and exits
				return true
			}
			if k.shouldDiscard() {
				return true
			}
		}
	}
}

// shouldDiscard reports whether the spare that is being filled should be discarded.
func (k *preallocator) shouldDiscard() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.yield
}
