// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The file durable-end records how far the tail segment was synced, so that Open can distinguish lost entries from a
// torn write. Numbers are little-endian.
//
//	"HFWALEND" | version (4) | segment ID (8) | last index (8) | CRC-32C of all this (4)
//
// It is written after the sync that it reports and is never synced itself. The synced part of a segment only grows, so
// an old mark remains true, also after a release that ignores the file has used the log. An invalid mark is ignored.
const (
	markName   = "durable-end"
	markHeader = "HFWALEND\x01\x00\x00\x00"
	markLen    = len(markHeader) + 8 + 8 + crc32.Size

	// markDelay is how long a mark waits for later ones, which keeps its write off the path of an append.
	markDelay = 100 * time.Millisecond
)

// A mark states that a segment is durable up to an entry.
type mark struct {
	segment uint64
	last    uint64 // 0 if the segment is empty
	end     int64  // the offset after that entry's batch; not stored
}

// lastIn returns the last entry that is known to be durable in a segment, or 0. m may be nil.
func (m *mark) lastIn(segment uint64) uint64 {
	if m == nil || m.segment != segment {
		return 0
	}
	return m.last
}

func (m *mark) encode() []byte {
	b := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64([]byte(markHeader), m.segment), m.last)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readMark returns nil if dir has no valid mark.
func readMark(fsys vfs.FS, dir string) (m *mark, err error) {
	file, err := fsys.Open(filepath.Join(dir, markName))
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // read only
	b := make([]byte, markLen)
	if _, err := file.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	found := mark{segment: binary.LittleEndian.Uint64(b[len(markHeader):]), last: binary.LittleEndian.Uint64(b[len(markHeader)+8:])}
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

	wake chan struct{} // set sends without blocking; one deep; never closed
	stop chan struct{} // closed by close
	done chan struct{} // closed by run

	mu struct {
		sync.Mutex
		mark  mark
		dirty bool // mark is not written yet
	}
}

func newMarker(fsys vfs.FS, dir string, log hclog.Logger) *marker {
	return &marker{
		fs: fsys, path: filepath.Join(dir, markName), log: log,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
	}
}

// set does no I/O.
func (k *marker) set(m mark) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.mark = m
	if !k.mu.dirty {
		k.mu.dirty = true
		select {
		case k.wake <- struct{}{}:
		default:
		}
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
		case <-k.stop:
			stopped = true
		}
		err := k.write()
		if err != nil && !failing {
			k.log.Warn("cannot record the durable end of the log", "path", k.path, "error", err)
		}
		failing = err != nil
	}
}

func (k *marker) write() error {
	k.mu.Lock()
	m, dirty := k.mu.mark, k.mu.dirty
	k.mu.dirty = false
	k.mu.Unlock()
	if !dirty {
		return nil
	}
	file, err := k.fs.OpenReadWrite(k.path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = k.fs.Create(k.path)
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(m.encode(), 0)
	return errors.Join(err, file.Close())
}

// close writes the last mark and stops the goroutine.
func (k *marker) close() {
	close(k.stop)
	<-k.done
}
