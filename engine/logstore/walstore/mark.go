// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The file durable-end records how long the tail segment is and how far it was synced, so that Open can distinguish lost
// entries from a torn write. Numbers are little-endian.
//
//	"HFWALEND" | version (4) | segment ID (8) | last index (8) | file length (8) | CRC-32C of all this (4)
//
// A mark is written after the sync that it reports. The mark itself is synced only when the tail or its length changes, so
// after a power failure its index may lag, but its length does not. The synced part of a segment only grows, and so does
// its file until it is sealed. An old mark therefore remains true, even if a release that ignores the file has used the
// log since. An invalid or unreadable mark is ignored.
const (
	markName   = "durable-end"
	markHeader = "HFWALEND\x01\x00\x00\x00"
	markLen    = len(markHeader) + 8 + 8 + 8 + crc32.Size

	// markDelay is how long a mark waits for later ones, which keeps its write off the path of an append.
	markDelay = 100 * time.Millisecond
)

// A mark states that a segment is durable up to an entry.
type mark struct {
	segment uint64
	last    uint64 // 0 if the segment is empty
	length  int64  // of the file when it became the tail or the log was opened, unless shorten lowered it
	end     int64  // the offset after that entry's batch; not stored
}

// of returns what is known about a segment, which is the zero value if m is nil or describes another one.
func (m *mark) of(segment uint64) mark {
	if m == nil || m.segment != segment {
		return mark{}
	}
	return *m
}

func (m *mark) encode() []byte {
	b := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64([]byte(markHeader), m.segment), m.last)
	b = binary.LittleEndian.AppendUint64(b, uint64(m.length))
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readMark returns nil if dir has no valid mark.
func readMark(fsys vfs.FS, dir string) (m *mark, err error) {
	content, err := vfs.ReadAll(fsys.Open, filepath.Join(dir, markName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, vfs.ErrUnreadable) {
		return nil, err
	}
	b := make([]byte, markLen)
	copy(b, content)
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[len(markHeader)+8*i:]) }
	found := mark{segment: field(0), last: field(1), length: int64(field(2))} // verified below
	if string(found.encode()) == string(b) {
		m = &found
	}
	return m, nil
}

// marker writes the mark in a goroutine that open starts and close stops. Its failures are logged: they only leave more of
// the tail undecidable.
type marker struct {
	fs   vfs.FS
	path string
	log  hclog.Logger

	wake chan struct{} // sent to without blocking; one deep; never closed
	now  chan struct{} // the same; it cuts markDelay short
	stop chan struct{} // closed by close
	done chan struct{} // closed by run

	mu struct {
		sync.Mutex
		mark     mark
		dirty    bool // mark is not written yet
		unsynced bool // no mark with this segment and length is durable yet
	}
}

func newMarker(fsys vfs.FS, dir string, log hclog.Logger) *marker {
	return &marker{
		fs: fsys, path: filepath.Join(dir, markName), log: log,
		wake: make(chan struct{}, 1), now: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
	}
}

// begin sets the first mark of a tail whose name and length are durable. It does no I/O.
func (k *marker) begin(m mark) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.mark, k.mu.dirty, k.mu.unsynced = m, true, true
	notify(k.wake)
	notify(k.now)
}

// advance records an append to the tail. It does no I/O.
func (k *marker) advance(last uint64, end int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.mark.last, k.mu.mark.end = last, end
	if !k.mu.dirty {
		k.mu.dirty = true
		notify(k.wake)
	}
}

// shorten lowers the length of a tail to the end of m's entries, which is durable. It does no I/O.
func (k *marker) shorten(m mark) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.mark.segment == m.segment {
		k.mu.mark.length, k.mu.dirty, k.mu.unsynced = m.end, true, true
		notify(k.wake)
		notify(k.now)
	}
}

// notify sends to a channel of depth 1, unless its receiver has yet to wake up.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (k *marker) current() mark {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.mark
}

func (k *marker) run() {
	defer close(k.done)
	for stopped, failing := false, false; !stopped; {
		select {
		case <-k.wake:
		case <-k.stop:
		}
		select {
		case <-time.After(markDelay):
		case <-k.now:
		case <-k.stop:
			stopped = true
		}
		err := k.flush()
		if err != nil && !failing {
			k.log.Warn("cannot record the durable end of the log", "path", k.path, "error", err)
		}
		failing = err != nil
	}
}

// flush writes the mark if it has changed. A failed sync is retried with the next mark.
func (k *marker) flush() error {
	k.mu.Lock()
	m, dirty, unsynced := k.mu.mark, k.mu.dirty, k.mu.unsynced
	k.mu.dirty = false
	k.mu.Unlock()
	if !dirty {
		return nil
	}
	err := k.write(m, unsynced)
	if errors.Is(err, syscall.EIO) { // a part of an unreadable block cannot be overwritten
		err = vfs.WriteFileAtomic(k.fs, k.path, m.encode())
	}
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.mark.segment == m.segment && k.mu.mark.length == m.length {
		k.mu.unsynced = false
	}
	return nil
}

func (k *marker) write(m mark, durably bool) error {
	file, err := k.fs.OpenReadWrite(k.path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = k.fs.Create(k.path)
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(m.encode(), 0)
	if err == nil && durably {
		if err = file.SyncData(); err == nil {
			err = k.fs.SyncDir(filepath.Dir(k.path))
		}
	}
	return errors.Join(err, file.Close())
}

// close writes the last mark and stops the goroutine.
func (k *marker) close() {
	close(k.stop)
	<-k.done
}
