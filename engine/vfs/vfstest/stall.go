// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfstest

import (
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A Stall is a disk that hangs: calls that match a Hang wait until it is
// released, as a process in D state does. Safe for concurrent use.
type Stall struct {
	*wrapper
	// Latency, if not nil, returns an extra delay for a call, which sleeps that long first. Set it before the first
	// call.
	Latency func(Op) time.Duration

	mu    sync.Mutex
	hangs []*Hang // not yet released
}

// NewStall wraps inner. No call blocks until Hang is called.
func NewStall(inner vfs.FS) *Stall {
	s := &Stall{}
	s.wrapper = &wrapper{inner: inner, around: s.around}
	return s
}

// Moment is when a hung call takes effect.
type Moment int

const (
	// Before means that a call blocks first, and takes effect when it is released.
	Before Moment = iota
	// After means that a call takes effect first, and then blocks.
	After
)

// A Hang blocks matching calls.
type Hang struct {
	s      *Stall
	match  Match
	moment Moment

	change   *sync.Cond // uses s.mu
	released bool
	blocked  []Op // currently blocked calls
}

// Hang starts blocking matching calls. Calls that are past the given moment finish normally.
func (s *Stall) Hang(m Match, at Moment) *Hang {
	h := &Hang{s: s, match: m, moment: at, change: sync.NewCond(&s.mu)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangs = append(s.hangs, h)
	return h
}

// Release unblocks the calls that h holds, and stops blocking new ones. Calls that were blocked Before take effect now,
// in any order and on the current state, in which a file may be gone. Release does not wait for them.
func (h *Hang) Release() {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	h.releaseLocked()
	h.s.hangs = slices.DeleteFunc(h.s.hangs, func(o *Hang) bool { return o == h })
}

func (h *Hang) releaseLocked() {
	h.released = true
	h.change.Broadcast()
}

// Release releases all hangs.
func (s *Stall) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.hangs {
		h.releaseLocked()
	}
	s.hangs = nil
}

// Blocked returns the calls that h holds, in the order of their arrival.
func (h *Hang) Blocked() []Op {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	return slices.Clone(h.blocked)
}

// Wait returns when h holds at least n calls, or was released.
func (h *Hang) Wait(n int) {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	for len(h.blocked) < n && !h.released {
		h.change.Wait()
	}
}

func (s *Stall) around(op Op, _ vfs.File, do func(int) error) error {
	if s.Latency != nil {
		if d := s.Latency(op); d > 0 {
			time.Sleep(d)
		}
	}
	s.pass(op, Before)
	err := do(all)
	s.pass(op, After)
	return err
}

// pass blocks while any hang for that moment matches op.
func (s *Stall) pass(op Op, at Moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		i := slices.IndexFunc(s.hangs, func(h *Hang) bool { return h.moment == at && h.match.matches(op) })
		if i < 0 {
			return
		}
		h := s.hangs[i]
		h.blocked = append(h.blocked, op)
		h.change.Broadcast()
		for !h.released {
			h.change.Wait()
		}
		j := slices.Index(h.blocked, op)
		h.blocked = slices.Delete(h.blocked, j, j+1)
	}
}
