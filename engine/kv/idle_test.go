// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"maps"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

func TestIdleTimers(t *testing.T) {
	session := func(id string, ttl time.Duration) Command { return NewSession(&Session{ID: id, TTLValue: ttl}) }
	type timers = map[string]time.Duration
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V8}, session("a", time.Minute), session("b", time.Minute), session("no ttl", 0))
	for i, step := range []struct {
		cmds []Command
		want timers
	}{
		{[]Command{AdvanceIdle(7)}, timers{}},
		{[]Command{StartIdleSessions(), AdvanceIdle(2), StartIdleNode("n")}, timers{"a": 2, "b": 2, "n": 0}},
		{[]Command{StopIdleSession("a"), AdvanceIdle(3)}, timers{"b": 5, "n": 3}},
		{[]Command{StartIdleSessions(), StartIdleNode("n"), AdvanceIdle(1)}, timers{"a": 1, "b": 6, "n": 4}},
		{[]Command{{Op: OpEndSession, Key: "b"}, StopIdleNode("n")}, timers{"a": 1}},
		{[]Command{{Op: OpLoad, Key: "l"}, {Op: OpSwitch, Key: "l", Value: AppendLoadSum(nil, 0)}}, timers{}},
	} {
		apply(t, m, step.cmds...)
		m = throughSnapshot(t, m)
		got := m.IdleTimers().Nodes()
		for _, id := range []string{"a", "b", "no ttl"} {
			if idle, running := m.IdleTimers().Session(id); running {
				got[id] = idle
			}
		}
		if !maps.Equal(got, step.want) || m.IdleTimers().Running() != (len(got) > 0) {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
	}
}
