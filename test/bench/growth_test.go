// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"io"
	"strings"
	"testing"
	"time"
)

func TestGrowths(t *testing.T) {
	for _, g := range growths {
		tenth, whole := g.job(1), g.job(10)
		size := func(j job) int { return j.Writes * j.ValueSize * j.Clients }
		if size(whole)/size(tenth) != 10 || whole.Writes < whole.Keys {
			t.Errorf("%s: %+v is not ten times %+v", g.name, whole, tenth)
		}
	}
	for _, args := range [][]string{{"-growth", "more"}, {"-growth", "keys", "-peers"}, {"-growth", "all", "-scenario", "all"}} {
		if _, err := parse(args, io.Discard); err == nil {
			t.Errorf("%v: no error", args)
		}
	}
}

func TestGrowthReport(t *testing.T) {
	r := growthReport{Rows: []growthRow{{
		Name:  "keys",
		Tenth: grown{Write: cell{NodeCPU: 20 * time.Microsecond}, Memory: 1e9, Disk: 5e8, Start: 2 * time.Second, StartMemory: 5e8},
		Whole: grown{Write: cell{NodeCPU: 30 * time.Microsecond}, Memory: 6e9, Disk: 7e9, Start: 16 * time.Second, StartMemory: 5e9},
	}}}
	var b strings.Builder
	err := r.writeText(&b)
	const want = "30µs 6000MB 7000MB 16.0s 5000MB ratio - - - - x1.50 x6.00 x14.00 x8.00 x10.00"
	if err != nil || !strings.HasSuffix(strings.Join(strings.Fields(b.String()), " "), want) {
		t.Errorf("%v\n%s", err, &b)
	}
}
