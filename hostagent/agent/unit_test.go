// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
)

// The record tracks which unit content each engine was started with, without relying on clocks.
func TestUnitRecord(t *testing.T) {
	first, second := supervise.Info{}, supervise.Info{}
	first.Identity, second.Identity = supervise.Identity{PID: 7, StartTicks: 1, BootID: "b"}, supervise.Identity{PID: 7, StartTicks: 2, BootID: "b"}
	same := func(text string) servicePlan { return servicePlan{unit: text, file: text} }
	why := func(r unitRecord, p supervise.Info) string {
		if c := r.change(p.Identity); len(c) == 1 && c[0].Restart {
			return c[0].To
		}
		return ""
	}
	var r unitRecord
	for _, step := range []struct {
		name string
		p    *supervise.Info
		plan servicePlan
		why  string
		want string // the reason for a pending restart
	}{
		{"no unit, no engine", nil, servicePlan{unit: "a"}, "", ""},
		{"an engine", &first, same("a"), "", ""},
		{"the unit is to be changed", &first, servicePlan{unit: "b", file: "a"}, "Restart differs", "Restart differs"},
		{"interrupted, and again", &first, servicePlan{unit: "b", file: "a"}, "Restart differs", "Restart differs"},
		{"it was changed", &first, same("b"), "", "Restart differs"},
		{"changed back", &first, same("a"), "", ""},
		{"changed", &first, servicePlan{unit: "b", file: "a"}, "Restart differs", "Restart differs"},
		{"restarted", &second, same("b"), "", ""},
		{"started again before systemd had read it", &first, servicePlan{unit: "b", file: "b", unread: true}, "", "it was written after the engine had started"},
	} {
		r = r.next(step.p, step.plan, step.why)
		if got := why(r, first); step.p != &second && got != step.want {
			t.Errorf("%s: %q, want %q", step.name, got, step.want)
		}
		if got := why(r, second); step.p == &second && got != step.want {
			t.Errorf("%s: %q", step.name, got)
		}
	}
}
