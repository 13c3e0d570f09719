// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"io"
	"strings"
	"testing"
)

func TestSelectRows(t *testing.T) {
	for args, want := range map[string]string{
		"":                                  "",
		"-topology zones":                   "zone-latency zone-throughput zone-memory zone-read-memory visible",
		"-topology regions":                 "latency few-clients throughput large kill return lag hang slow partial",
		"-topology all":                     "latency few-clients throughput large zone-latency zone-throughput zone-memory zone-read-memory kill return lag visible hang slow partial",
		"-topology all -rows elections,lag": "elections lag",
		"-topology flushes": "flush-50 kill-50 kill-50-disabled flush-120 kill-120 kill-120-disabled flush-250 kill-250 kill-250-disabled " +
			"flush-400 kill-400 kill-400-disabled flush-1000 kill-1000 kill-1000-disabled",
	} {
		o, err := parse(strings.Fields(args), io.Discard)
		var names []string
		for _, r := range o.topology.rows {
			names = append(names, r.Name)
		}
		if got := strings.Join(names, " "); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", args, got, err, want)
		}
	}
	for _, args := range []string{"-topology moon", "-rows none", "-rows lag -runs 0", "-rows elections -soak 0s", "-topology all -scenario all"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%q: no error", args)
		}
	}
}
