// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"reflect"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// What a failing run prints must be the schedule that it ran.
func TestSchedulesReadBack(t *testing.T) {
	all := append(Starts(1), EveryOperation(1)...)
	for _, cell := range baddisk.Cells() {
		all = append(all, Cell(cell))
	}
	for _, pair := range Pairs() {
		all = append(all, Paired(pair))
	}
	for seed := range uint64(300) {
		s := Random(seed, 4, "")
		if !reflect.DeepEqual(s, Random(seed, 4, "")) {
			t.Fatalf("seed %d gives different schedules", seed)
		}
		all = append(all, s, Operations(seed, 6))
	}
	for _, s := range all {
		read, err := schedule.Parse(s.String())
		if err != nil || !reflect.DeepEqual(read, s) {
			t.Fatalf("%v\nreads back as\n%v\n%v", s, read, err)
		}
	}
}

// The test fails if a generator stops drawing from the scale, or ties its long steps to one kind of cluster.
func TestEveryClusterMeetsTheLongestStep(t *testing.T) {
	all := map[string][]schedule.Schedule{}
	for _, pair := range Pairs() {
		all["second events"] = append(all["second events"], Paired(pair))
	}
	for seed := range uint64(700) {
		all["random faults"] = append(all["random faults"], Random(seed, 4, ""))
		all["maintenance"] = append(all["maintenance"], Operations(seed, 5))
	}
	longest := slices.Max(longSteps)
	for generator, schedules := range all {
		for _, want := range []schedule.Cluster{{Servers: 3}, {Servers: 3, Side: true}, {Servers: 5}, {Servers: 5, Side: true}} {
			met := slices.ContainsFunc(schedules, func(s schedule.Schedule) bool {
				c := s.Cluster
				lasts := slices.ContainsFunc(s.Events, func(e event) bool { return e.For == longest || (e.Verb == schedule.Wait && e.Time == longest) })
				return lasts && c.Servers == want.Servers && c.Side == want.Side && c.ReconnectTimeout > 0 && c.ReconnectTimeout < longest
			})
			if !met {
				t.Errorf("%s: no event of %v with %d servers, side disks: %t", generator, longest, want.Servers, want.Side)
			}
		}
	}
}

// Without a server there, the status is rightly degraded, and the judge would wait in vain for a healthy cluster.
func TestAServerStaysInThePreferredLocality(t *testing.T) {
	for seed := range uint64(300) {
		s := Random(seed, 8, Membership)
		servers := map[string]int{}
		for _, server := range schedule.ServerNames[:s.Cluster.Servers] {
			servers[schedule.LocalityOf(server)]++
		}
		for _, e := range s.Events {
			switch e.Verb {
			case schedule.Add:
				servers[schedule.LocalityOf(e.On[0])]++
			case schedule.Remove:
				servers[schedule.LocalityOf(e.On[0])]--
			}
			if s.Cluster.Preferred != "" && servers[s.Cluster.Preferred] == 0 {
				t.Fatalf("seed %d leaves no server in %s", seed, s.Cluster.Preferred)
			}
		}
	}
}
