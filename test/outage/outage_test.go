// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package main

import (
	"cmp"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

func needDisks(t *testing.T) {
	t.Helper()
	if err := faultdisk.Available(); err != nil {
		t.Skip(err)
	}
}

// TestOutage is the benchmark without the targets that depend on the machine's speed.
func TestOutage(t *testing.T) {
	needDisks(t)
	tier.Need(t, tier.Programs, tier.Long) // it runs real engines
	binary := cmp.Or(os.Getenv("HOLDFAST_BINARY"), "../../bin/holdfast")
	if _, err := os.Stat(binary); err != nil {
		t.Skip("run make build first: ", err)
	}
	const stall = 6 * time.Second // the resolver checks its files again after 5 s
	for name, powerCut := range map[string]time.Duration{"failback": 0, "power cut": stall} {
		t.Run(name, func(t *testing.T) {
			r, err := run(t.Context(), settings{binary: binary, warmUp: time.Second, duration: stall, powerCut: powerCut, rate: 100, size: 1024}, t.Output())
			if err != nil {
				t.Fatal(err)
			}
			r.print(t.Output())
			for _, missed := range r.missedGuarantees() {
				t.Error(missed)
			}
		})
	}
}

func TestMissed(t *testing.T) {
	for want, spoil := range map[string]func(*result){
		"":                    func(*result) {},
		"1 writes failed":     func(r *result) { r.failback.add(0, errors.New("refused")) },
		"the slowest write":   func(r *result) { r.stall.add(maxLatency+1, nil) },
		"an engine grew":      func(r *result) { r.growth = maxGrowth },
		"the cluster did not": func(r *result) { r.notServing = errors.New("no leader") },
		"1 keys lost":         func(r *result) { r.lost = []string{"key"} },
		"an engine exited":    func(r *result) { r.exit = "a" },
		"an agent did not":    func(r *result) { r.agentErr = errors.New("timeout") },
	} {
		r := &result{}
		r.stall.add(maxLatency, nil)
		spoil(r)
		if got := strings.Join(r.missed(), "\n"); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("missed %q, want %q", got, want)
		}
	}
}

func TestLost(t *testing.T) {
	const size = 64
	damaged := value(0, 41, size)
	damaged[size-1]++
	for _, tc := range []struct {
		name  string
		value []byte
		index uint64
		lost  int
	}{
		{"the acknowledged version", value(0, 41, size), 2, 0},
		{"a later version that was not acknowledged", value(0, 81, size), 3, 0},
		{"an earlier version", value(0, 1, size), 2, 1},
		{"a damaged value", damaged, 2, 1},
		{"no value", nil, 2, 1},
		{"too few writes", value(0, 41, size), 1, 1},
	} {
		l := &load{size: size, acknowledged: [][keysPerWriter]uint64{{1: 41}}}
		l.total.Store(2)
		if got := l.lost([]api.KVPair{{Key: keyName(0, 1), Value: tc.value, ModifyIndex: tc.index}}); len(got) != tc.lost {
			t.Errorf("%s: lost %q, want %d", tc.name, got, tc.lost)
		}
	}
}
