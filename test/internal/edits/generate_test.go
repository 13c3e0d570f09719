// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// pinned returns a configuration with one voter, the provider's build, and a pin of another build or the same one.
func pinned(build, pin int) Config {
	c := Initial(Foreign)
	c.Nodes = map[string]Node{"a": c.Nodes["a"]}
	c.Build = build
	c.Values["binary_version"] = Version(pin)
	return c
}

func TestPinsMissingBuild(t *testing.T) {
	completed := pinned(0, 0)
	for _, tc := range []struct {
		name       string
		build, pin int
		reimaged   bool
		want       bool
	}{
		{name: "the provider has it", build: 1, pin: 1},
		{name: "the server has it", build: 1, pin: 0},
		{name: "no apply has installed it", build: 2, pin: 1, want: true},
		{name: "the server loses it", build: 1, pin: 0, reimaged: true, want: true},
		{name: "the server loses it, but the provider has it", build: 0, pin: 0, reimaged: true},
	} {
		e := &edit{Config: pinned(tc.build, tc.pin)}
		if tc.reimaged {
			e.Nodes["a"] = Node{Role: Voter, Machine: Machine{Image: 1}}
		}
		if got := e.pinsMissingBuild(completed); got != tc.want {
			t.Errorf("%s: got %t, want %t", tc.name, got, tc.want)
		}
	}
}

// An edit may hide its pin from the plan, whether or not the build is missing.
func TestPinsAreHidden(t *testing.T) {
	completed := pinned(1, 0)
	var missing, hidden int
	for seed := range uint64(2000) {
		e := &edit{Config: completed.clone(), source: &source{Rand: rand.New(rand.NewPCG(seed, 0))}}
		e.generate(completed)
		if e.version() == Version(0) && slices.Contains(e.Unknown, "binary_version") {
			hidden++
		}
		if !e.pinsMissingBuild(completed) {
			continue
		}
		if slices.Contains(e.Unknown, "binary_version") {
			missing++
		}
		if !e.risky {
			t.Errorf("seed %d: the plan must be able to refuse this edit: %q", seed, e.text)
		}
	}
	if missing == 0 || hidden == 0 {
		t.Errorf("%d edits hide a pin of a missing build and %d hide a pin of the servers' build, but both must occur", missing, hidden)
	}
}
