// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"sync"
	"time"
)

// A demand records that somebody relies on a costly test of the links. It lasts as long as a stream of statuses can, so that
// demands in quick succession do not each replace the stream. It is safe for concurrent use.
type demand struct {
	mu     sync.Mutex
	active int
	ended  time.Time
}

// exists reports whether the demand is active or recent.
func (d *demand) exists() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.existsLocked()
}

func (d *demand) existsLocked() bool { return d.active > 0 || time.Since(d.ended) < longStatusTime }

// begin reports whether the demand is new. The caller must call end.
func (d *demand) begin() (isNew bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isNew = !d.existsLocked()
	d.active++
	return isNew
}

func (d *demand) end() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.active--
	d.ended = time.Now()
}

// require makes the streams of statuses meet a demand until end is called.
func (r *Relay) require(d *demand) (end func()) {
	if d.begin() && r.Conns != nil {
		r.Recheck()
	}
	return d.end
}

// NoteReadinessCheck makes the relay test large packets often, because somebody relies on the node's readiness. It does not block.
func (r *Relay) NoteReadinessCheck() { r.require(&r.largePackets)() }
