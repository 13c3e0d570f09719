// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cgroup"
)

func TestVerdict(t *testing.T) {
	took := func(millis ...float64) (samples []sample) {
		for _, ms := range millis {
			samples = append(samples, sample{Millis: ms})
		}
		return samples
	}
	failed := func(hosts int) []sample { return []sample{{Millis: 1, Failed: hosts}} }
	for name, tc := range map[string]struct {
		holdfast, consul []sample
		missed           bool
	}{
		"at the bound":                  {took(120), took(100), false},
		"above the bound":               {took(121), took(100), true},
		"one slow run of three":         {took(100, 300, 110), took(100, 100, 100), false},
		"fast, but with a failure":      {failed(1), took(100), true},
		"Consul fails more":             {failed(1), failed(2), false},
		"Consul is fast by refusing":    {took(100), failed(1), false},
		"slow in the other run":         {took(100, 200), append(failed(1), took(100)...), true},
		"without Consul":                {took(100), nil, false},
		"a failure without Consul":      {failed(1), nil, true},
		"Consul alone has no judgement": {nil, failed(1), false},
	} {
		if c := newCell("w", "c", tc.holdfast, tc.consul); (c.Miss != "") != tc.missed {
			t.Errorf("%s: the miss is %q", name, c.Miss)
		}
	}
}

func TestParseRefusesUnknownInput(t *testing.T) {
	for _, args := range [][]string{{"-runs", "0"}, {"-size", "0"}, {"-workloads", "lock"}, {"-conditions", ""}, {"-systems", "etcd"}, {"extra"}} {
		if _, err := parse(args, io.Discard); err == nil {
			t.Errorf("%q: no error", args)
		}
	}
}

// Holdfast serves every workload at a fifth of its size, and the run leaves nothing behind.
func TestPeaks(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-long SUITE=discovery runs this")
	}
	under := "busy"
	if cgroup.Check() == nil {
		under += ",quota"
	}
	binary := cmp.Or(os.Getenv("HOLDFAST_BINARY"), "../../../bin/holdfast")
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	args := []string{"-holdfast", binary, "-systems", "holdfast", "-size", "20", "-runs", "1", "-conditions", under}
	if err := run(t.Context(), args, t.Output(), t.Output()); err != nil {
		t.Error(err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
		t.Errorf("the run left %v", left)
	}
}
