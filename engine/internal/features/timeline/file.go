// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// FileName is the name of the timeline in a server's first store. Each line is a JSON object with a checksum:
//
//	{"version":1,"event":{"id":"…",…},"crc32c":"1a2b3c4d"}
//	{"version":1,"dropped":[{"kind":"check",…}],"crc32c":"1a2b3c4d"}
//
// Lines are independent, and their order does not matter. A reader skips those that are damaged or of another version.
const FileName = "timeline.jsonl"

const (
	fileVersion = 1
	// The file is rewritten once it exceeds twice its size after the last rewrite by slack.
	slack = 1 << 20
	// maxFile is how much of a file is read. No set is that large.
	maxFile = 64 << 20
	// maxWriteTime is how long a write may take before nothing waits for it.
	maxWriteTime = time.Second
	// retryTime is the pause after a failed write.
	retryTime = 10 * time.Second
)

type line struct {
	Version int                 `json:"version"`
	Event   *record             `json:"event,omitempty"`
	Dropped []api.DroppedEvents `json:"dropped,omitempty"`
}

var lineFormat = statefile.File[line]{
	Encoding: statefile.CheckedLine,
	Version:  fileVersion, VersionOf: func(v *line) *int { return &v.Version },
}

func encode(records []*record, dropped []api.DroppedEvents) (data []byte) {
	add := func(l line) {
		if text, err := lineFormat.Encode(l); err == nil { // fails only for a time beyond the year 9999
			data = append(data, text...)
		}
	}
	for _, r := range records {
		add(line{Event: r})
	}
	if len(dropped) > 0 {
		add(line{Dropped: dropped})
	}
	return data
}

// decode returns the usable lines of a file, and the number of the others.
func decode(data []byte) (lines []line, skipped int) {
	for text := range bytes.Lines(data) {
		l, err := lineFormat.Decode(text)
		switch {
		case len(bytes.TrimSpace(text)) == 0:
		case !bytes.Contains(text, []byte(`,"crc32c":"`)), err != nil:
			skipped++
		default:
			lines = append(lines, l)
		}
	}
	return lines, skipped
}

// The writer keeps the file. Only its goroutine touches the disk.
type writer struct {
	t    *Timeline
	path string

	wake    chan struct{}             // to run; depth 1; never closed
	flushes chan chan struct{}        // flush → run, which closes the inner channel after a write; depth 1; never closed
	written atomic.Uint64             // the revision that the file has
	busy    atomic.Pointer[time.Time] // when the I/O in progress began; nil if there is none

	// Only run uses these.
	size, rewriteAt int64
	failedAt        time.Time // zero unless the last write failed
}

func newWriter(t *Timeline) *writer {
	return &writer{t: t, path: filepath.Join(t.cfg.Dir, FileName), wake: make(chan struct{}, 1), flushes: make(chan chan struct{}, 1)}
}

// run returns after Close or, if the disk hangs, never.
func (w *writer) run() {
	w.timed(w.load)
	for {
		select {
		case <-w.wake:
			if time.Since(w.failedAt) >= retryTime {
				w.timed(w.save)
			}
		case done := <-w.flushes:
			w.timed(w.save)
			close(done)
		case <-w.t.ctx.Done():
			return
		}
	}
}

func (w *writer) timed(do func()) {
	if w.t.ctx.Err() != nil { // the store may have been unlocked
		return
	}
	w.busy.Store(new(time.Now()))
	defer w.busy.Store(nil)
	do()
}

func (w *writer) flush() {
	left := maxWriteTime
	if since := w.busy.Load(); since != nil {
		left -= time.Since(*since)
	}
	timeout := time.NewTimer(left)
	defer timeout.Stop()
	done := make(chan struct{})
	for flushes := w.flushes; ; flushes = nil {
		select {
		case flushes <- done:
		case <-done:
			return
		case <-timeout.C:
			return
		case <-w.t.ctx.Done():
			return
		}
	}
}

// load merges the file into the set. Whatever it cannot read is lost, or comes from the other servers.
func (w *writer) load() {
	t := w.t
	data, err := w.read()
	lines, skipped := decode(data)
	damaged := skipped > 0 || err != nil
	if damaged {
		t.cfg.Logger.Warn("skipped a part of the timeline that is incomplete or damaged", "file", w.path, "lines", skipped, "error", err)
	}
	t.mu.Lock()
	early := t.mu.set.since(0)
	t.mu.set.restore(lines)
	w.written.Store(t.mu.set.revision)
	t.mu.set.touch(early)
	t.mu.news = t.mu.set.revision
	t.noteUncleanStopLocked()
	live := t.mu.set.since(0)
	t.mu.Unlock()
	w.size, w.rewriteAt = int64(len(data)), 2*int64(len(encode(live, nil)))+slack
	if damaged || len(data) > 0 && data[len(data)-1] != '\n' {
		w.rewriteAt = 0
	}
	w.save()
}

func (w *writer) read() ([]byte, error) {
	f, err := w.t.cfg.FS.Open(w.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, maxFile))
}

// save appends the changes to the file, or rewrites it.
func (w *writer) save() {
	t := w.t
	t.drain()
	rewrite := w.size >= w.rewriteAt
	after := w.written.Load()
	if rewrite {
		after = 0
	}
	t.mu.Lock()
	records, dropped, revision := t.mu.set.since(after), t.mu.set.dropped(), t.mu.set.revision
	t.mu.Unlock()
	if len(records) == 0 || t.ctx.Err() != nil {
		return
	}
	write := w.append
	if rewrite {
		write = w.rewrite
	}
	if err := write(encode(records, dropped)); err != nil {
		if w.failedAt.IsZero() {
			t.cfg.Logger.Warn("cannot write the timeline: it is kept in memory and on the other servers", "file", w.path, "error", err)
		}
		w.failedAt, w.rewriteAt = time.Now(), 0 // the end of the file is unknown
		return
	}
	w.failedAt = time.Time{}
	w.written.Store(revision)
}

func (w *writer) append(data []byte) error {
	f, err := w.t.cfg.FS.OpenReadWrite(w.path)
	if w.size == 0 && errors.Is(err, fs.ErrNotExist) {
		f, err = w.t.cfg.FS.Create(w.path)
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, w.size)
	w.size += int64(len(data))
	return errors.Join(err, f.Close())
}

func (w *writer) rewrite(data []byte) error {
	if err := vfs.WriteFileAtomic(w.t.cfg.FS, w.path, data); err != nil {
		return fmt.Errorf("replacing the file: %w", err)
	}
	w.size = int64(len(data))
	w.rewriteAt = 2*w.size + slack
	return nil
}
