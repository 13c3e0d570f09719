// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// Renewals are not in the log, so a new leader has to assume that every session was just renewed. Idle timers limit that
// to the first of a series of leaders. They run on a clock that leaders advance, so they count only time with a leader.
//
//	table  name of a row  value
//	idle   "clock/"       uv clock in ns
//	       session ID     uv clock at the timer's start; the session was not renewed since
//	       "node/" name   likewise; no leader has heard from the node since
//
// A restore discards the timers.

const (
	idleClockRow   = "clock/" // a session ID has no slash
	idleNodePrefix = "node/"
)

// The actions of OpIdle, in its Flags. The values are on disk.
const (
	idleStop          = 0 // stops the timer named by Key
	idleStart         = 1 // starts the timer named by Key, unless it runs
	idleStartSessions = 2 // does that for every session with a TTL
	idleAdvance       = 3 // adds Index nanoseconds to the clock
)

// StartIdleSessions returns the command that starts the missing timers of all sessions with a TTL.
func StartIdleSessions() Command { return Command{Op: OpIdle, Flags: idleStartSessions} }

// StopIdleSession returns the command that stops the timer of a session.
func StopIdleSession(id string) Command { return Command{Op: OpIdle, Flags: idleStop, Key: id} }

// StartIdleNode returns the command that starts the timer of a node, unless it runs.
func StartIdleNode(node string) Command {
	return Command{Op: OpIdle, Flags: idleStart, Key: idleNodePrefix + node}
}

// StopIdleNode returns the command that stops the timer of a node.
func StopIdleNode(node string) Command {
	return Command{Op: OpIdle, Flags: idleStop, Key: idleNodePrefix + node}
}

// AdvanceIdle returns the command that adds d to all running timers.
func AdvanceIdle(d time.Duration) Command {
	return Command{Op: OpIdle, Flags: idleAdvance, Index: uint64(max(d, 0))}
}

func (c *Command) validateIdle() error {
	if c.Flags > idleAdvance || c.Key == idleClockRow || (c.Key == "") != (c.Flags > idleStart) {
		return fmt.Errorf("%w: action %d on the idle timer %q", ErrInvalid, c.Flags, c.Key)
	}
	return nil
}

// idle applies OpIdle.
func (t *txn) idle(f *frame, _ *Result) {
	// The index of a table must not be 0, or snapshots omit it.
	timers, clock, at := &t.tables[tableIdle], t.idleClock(), max(t.index, 1)
	start := func(name []byte) {
		if timers.get(name) == nil {
			timers.put(name, binary.AppendUvarint(nil, clock), at)
		}
	}
	switch f.flags {
	case idleStop:
		timers.delete(f.key, at)
	case idleStart:
		start(f.key)
	case idleStartSessions:
		t.tables[tableSessions].walk(nil, func(id []byte, r *row) bool {
			if s, err := decodeSession(nil, r.value); err == nil && s.TTLValue > 0 {
				start(id)
			}
			return false
		})
	case idleAdvance:
		timers.put([]byte(idleClockRow), binary.AppendUvarint(nil, clock+f.index), at)
	}
}

func (v *state) idleClock() uint64 {
	r := v.tables[tableIdle].get([]byte(idleClockRow))
	if r == nil {
		return 0
	}
	return (&wire.Reader{Rest: r.value}).Uvarint()
}

// IdleTimers are the idle timers of one state.
type IdleTimers struct{ v *state }

// IdleTimers returns the current timers.
func (m *StateMachine) IdleTimers() IdleTimers { return IdleTimers{m.state.Load()} }

// Session returns for how long a session is known not to have been renewed, and whether its timer runs.
func (t IdleTimers) Session(id string) (idle time.Duration, running bool) {
	r := t.v.tables[tableIdle].get([]byte(id))
	if r == nil {
		return 0, false
	}
	return t.of(r), true
}

// Nodes returns, for each node whose timer runs, for how long no leader has heard from it.
func (t IdleTimers) Nodes() map[string]time.Duration {
	nodes := map[string]time.Duration{}
	t.v.tables[tableIdle].walk([]byte(idleNodePrefix), func(name []byte, r *row) bool {
		nodes[strings.TrimPrefix(string(name), idleNodePrefix)] = t.of(r)
		return false
	})
	return nodes
}

// Running reports whether any timer runs.
func (t IdleTimers) Running() (running bool) {
	t.v.tables[tableIdle].walk(nil, func(name []byte, _ *row) bool {
		running = string(name) != idleClockRow
		return running
	})
	return running
}

func (t IdleTimers) of(r *row) time.Duration {
	return time.Duration(t.v.idleClock() - (&wire.Reader{Rest: r.value}).Uvarint()) // the clock takes centuries to overflow
}
