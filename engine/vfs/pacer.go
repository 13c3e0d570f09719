// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"os"
	"time"
)

const (
	// paceStep is the number of dirty bytes that triggers a writeback.
	paceStep = 2 << 20
	// pacePause is the longest pause after a writeback.
	pacePause = 100 * time.Millisecond
)

// A Pacer writes a large file back to the disk incrementally. With a single sync at the end, every log sync on the same
// disk would wait for hundreds of megabytes.
type Pacer struct {
	file     *os.File
	at, sent int64 // bytes written, and bytes written back
}

// NewPacer returns a Pacer for a file that is written from the start, possibly through another descriptor. The caller
// remains responsible for closing f.
func NewPacer(f *os.File) *Pacer { return &Pacer{file: f} }

// Wrote must be called after each write of n bytes. Every paceStep bytes, it waits for writeback, and then pauses for
// as long again (up to pacePause) to leave the disk to other writers.
func (p *Pacer) Wrote(n int) {
	if p.at += int64(n); p.at-p.sent < paceStep {
		return
	}
	begun := time.Now()
	writeOut(p.file, p.sent, p.at-p.sent) // errors surface in the next sync
	p.sent = p.at
	time.Sleep(min(time.Since(begun), pacePause))
}

// Sent returns the number of bytes that were written back.
func (p *Pacer) Sent() int64 { return p.sent }
