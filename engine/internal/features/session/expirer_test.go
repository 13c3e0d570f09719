// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// The steps check which sessions are due to expire as time passes and terms change.
func TestExpirer(t *testing.T) {
	start := time.Now()
	heard := map[string]time.Time{"a": start.Add(time.Hour), "b": start}
	e := &expirer{all: []kv.Session{
		{ID: "forever", Node: "a", NodeChecks: []string{contract.SerfHealth}},
		{ID: "free", Node: "b"},
		{ID: "on b", Node: "b", NodeChecks: []string{contract.SerfHealth}},
		{ID: "on nobody", Node: "x", NodeChecks: []string{contract.SerfHealth}},
		{ID: "ttl", Node: "a", TTLValue: 15 * time.Second},
	}}
	for _, step := range []struct {
		after time.Duration
		term  uint64
		idle  time.Duration // idle time that all timers report
		renew string
		want  []string
	}{
		{0, 1, 0, "", nil},
		{10 * time.Second, 1, 0, "", nil},
		{11 * time.Second, 1, 0, "", []string{"on b", "on nobody"}},
		{30 * time.Second, 1, 0, "ttl", []string{"on b", "on nobody"}}, // still due until the invalidation is applied
		{60 * time.Second, 1, 0, "", []string{"on b", "on nobody"}},
		{61 * time.Second, 1, 0, "", []string{"on b", "on nobody", "ttl"}},
		{62 * time.Second, 2, 0, "", nil}, // a new term restarts all timeouts
		{91 * time.Second, 2, 0, "", []string{"on b", "on nobody"}},
		{93 * time.Second, 2, 0, "", []string{"on b", "on nobody", "ttl"}},
		{100 * time.Second, 3, 8 * time.Second, "", nil}, // the timers' idle time carries over to the new term
		{103 * time.Second, 3, 11 * time.Second, "", []string{"on b", "on nobody"}},
		{122 * time.Second, 3, 30 * time.Second, "", []string{"on b", "on nobody"}},
		{123 * time.Second, 3, 31 * time.Second, "", []string{"on b", "on nobody", "ttl"}},
		{130 * time.Second, 4, 29 * time.Second, "ttl", []string{"on b", "on nobody"}},
		{160 * time.Second, 4, 0, "", []string{"on b", "on nobody"}},
	} {
		now := start.Add(step.after)
		e.lead(step.term, now, map[string]time.Duration{"a": step.idle, "b": step.idle, "x": step.idle})
		idle := func(string) (time.Duration, bool) { return step.idle, step.idle > 0 }
		if step.renew != "" {
			e.renew(step.term, &kv.Session{ID: step.renew, TTLValue: 15 * time.Second}, now)
		}
		if got := e.due(now, idle, func(node string) time.Time { return heard[node] }); !slices.Equal(got, step.want) {
			t.Errorf("after %v in term %d: %q are due, want %q", step.after, step.term, got, step.want)
		}
	}
	e.track(e.all[:1]) // the other sessions were invalidated
	if len(e.mu.until)+len(e.mu.expired) > 0 {
		t.Errorf("sessions that are gone are remembered: %v, %v", e.mu.until, e.mu.expired)
	}
}
