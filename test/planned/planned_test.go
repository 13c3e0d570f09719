// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package planned

import (
	"path/filepath"
	"slices"
	"testing"
)

func TestCheck(t *testing.T) {
	const restart, stop = "node a: restart engine (its new binary)", "node a: gce: stop machine x-a; start machine x-a"
	const convert = "node a: convert its log from wal to boltdb (a restart of the engine)"
	const mayConvert = convert + IfNecessary
	once := Events{EngineStops: 1, EngineStarts: 1}
	for _, tc := range []struct {
		name, step    string
		events        Events
		succeeded, ok bool
	}{
		{"a planned restart", restart, once, true, true},
		{"a restart of several nodes", "nodes a, b: restart engine (x)", once, true, true},
		{"a restart of other nodes", "nodes aa, b: restart engine (x)", once, false, false},
		{"a restart of another node", "node b: restart engine (x)", once, false, false},
		{"a restart for a spec change", "node a: spec: log.level: info → debug", once, true, false},
		{"two restarts for one", restart, Events{EngineStops: 2, EngineStarts: 2}, true, false},
		{"a missing restart", restart, Events{}, true, false},
		{"a missing restart after a failure", restart, Events{}, false, true},
		{"a missing conversion", convert, Events{}, true, false},
		{"a possible conversion that is necessary", mayConvert, once, true, true},
		{"a possible conversion that is unnecessary", mayConvert, Events{}, true, true},
		{"a planned stop", stop, Events{MachineStopped: true}, true, true},
		{"a replacement for a stop", stop, Events{MachineStopped: true, MachineDeleted: true}, true, false},
		{"an unplanned removal", restart, Events{Removed: true}, false, false},
		{"a planned removal", "node a: leave the cluster", Events{Removed: true, MachineDeleted: true}, true, true},
	} {
		if err := Check([]string{tc.step}, map[string]Events{"a": tc.events}, tc.succeeded); (err == nil) != tc.ok {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}

func TestStepsOfKilledApply(t *testing.T) {
	const out = `      ~ planned_operations = [
          - "node a: old",
          + "node b: start engine",
        ]
`
	steps, err := Steps(filepath.Join(t.TempDir(), "missing"), out, false)
	if err != nil || !slices.Equal(steps, []string{"node b: start engine"}) {
		t.Errorf("%q, %v", steps, err)
	}
}
