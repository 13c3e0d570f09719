// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestNextBootstrapStep(t *testing.T) {
	for _, tc := range []struct {
		name   string
		self   State
		others []State
		isNew  bool
		want   Step
	}{
		{"a server alone promises", Blank, nil, false, Promise},
		{"a server alone bootstraps", Promised, nil, false, Bootstrap},
		{"all are blank", Blank, []State{Blank, Promised}, false, Promise},
		{"one has not promised yet", Promised, []State{Promised, Blank}, false, Wait},
		{"all have promised", Promised, []State{Promised, Promised}, false, Bootstrap},
		{"another was faster", Promised, []State{Bootstrapped, Promised}, false, Bootstrap},
		{"an unresponsive server may have the log", Blank, []State{Blank, Silent}, false, Wait},
		{"also when all others have promised", Promised, []State{Promised, Silent}, false, Wait},
		{"a majority promises if the cluster is declared new", Blank, []State{Blank, Silent}, true, Promise},
		{"a majority bootstraps if the cluster is declared new", Promised, []State{Promised, Silent}, true, Bootstrap},
		{"a minority waits even if the cluster is declared new", Blank, []State{Silent, Silent}, true, Wait},
		{"the disk was not mounted", Blank, []State{Bootstrapped, Silent}, false, Join},
		{"an existing log overrides the claim that the cluster is new", Blank, []State{Bootstrapped, Blank}, true, Join},
		{"another one has lost its log, too", Blank, []State{Lost, Blank}, false, Join},
		{"the log is gone, and another has it", Lost, []State{Bootstrapped, Silent}, false, Join},
		{"the log is gone, and no server has it", Lost, []State{Blank, Blank}, true, Wait},
	} {
		if got := NextBootstrapStep(tc.self, tc.others, tc.isNew); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

// A server that lost its disk never bootstraps a second log, in any order of responses, bootstraps and the disk loss.
// The test fails if NextBootstrapStep does not wait for all promises.
func TestBootstrapsOnlyOnce(t *testing.T) {
	for seed := range uint64(5000) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		n := 2 + rnd.IntN(4)
		states := make([]State, n)
		for i := range states {
			states[i] = Blank
		}
		var trace []string
		lost := false // one server may lose its disk, after a majority has bootstrapped
		ran := func(except int) bool {
			begun := 0
			for i, s := range states {
				if s == Bootstrapped && i != except {
					begun++
				}
			}
			return begun+1 > n/2 && begun > 0
		}
		forgot := -1
		for range 60 {
			i := rnd.IntN(n)
			if !lost && rnd.IntN(20) == 0 && states[i] == Bootstrapped && ran(i) {
				states[i], lost, forgot = Blank, true, i
				trace = append(trace, fmt.Sprintf("%d loses its disk", i))
				continue
			}
			var others []State
			for j, s := range states {
				if j == i {
					continue
				}
				if rnd.IntN(3) == 0 {
					s = Silent
				}
				others = append(others, s)
			}
			if states[i] == Bootstrapped || states[i] == Lost {
				continue
			}
			step := NextBootstrapStep(states[i], others, false)
			trace = append(trace, fmt.Sprintf("%d (%s) sees %v: %v", i, states[i], others, step))
			switch step {
			case Promise:
				states[i] = Promised
			case Bootstrap:
				if i == forgot {
					t.Fatalf("seed %d: server %d bootstrapped after losing its log:\n%v", seed, i, trace)
				}
				states[i] = Bootstrapped
			case Join:
				states[i] = Lost
			}
		}
	}
}
