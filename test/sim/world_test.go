// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// inWorld runs a test that has its own clients, on a cluster that is set up. A finding fails it.
func inWorld(t *testing.T, config schedule.Cluster, test func(*testing.T, *world)) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, config)
		w.run(func() { test(t, w) })
		if found := w.Found(); found != "" {
			t.Error(found)
		}
	})
}

func (s *machine) fault(f baddisk.Fault, on ...baddisk.Disk) (end func()) {
	return s.impair(schedule.Event{Disks: on, Impairment: baddisk.Impairment{Fault: f}})
}

// TestStallsAreFound checks that the monitor reports a cluster that commits nothing, unless known faults leave it
// without a majority.
func TestStallsAreFound(t *testing.T) {
	for cutOff, want := range []bool{true, true, false} {
		inWorld(t, schedule.Cluster{Servers: 3}, func(t *testing.T, w *world) {
			stop := w.monitor()
			w.awaitProbe(judge.RequestTime)
			for _, s := range w.members()[:cutOff] {
				w.isolate(s.name)
			}
			w.separate([]string{clientMachine}, namesOf(w.all)) // no probe arrives, for a reason that the monitor does not consider
			time.Sleep(w.progressTime() + 2*time.Second)
			stop()
			if found := w.Found(); strings.Contains(found, "connected majority") != want {
				t.Errorf("with %d servers cut off, want a finding: %t, got %q", cutOff, want, found)
			}
		})
	}
}

// The sweep damages every kind of file only while the list of kinds is complete.
func TestEveryKindOfFileIsListed(t *testing.T) {
	for _, backend := range []string{baddisk.WAL, baddisk.BoltDB} {
		inWorld(t, schedule.Cluster{Servers: 3, Side: true, Backend: backend, TwoStores: true}, func(t *testing.T, w *world) {
			w.snapshot()
			for i := range 10 { // fills a segment
				w.all[0].check(w.Put(t.Context(), "a", "default", fmt.Sprint(i), strings.Repeat("x", 120<<10)))
			}
			time.Sleep(time.Second) // for the files that are written in the background
			if err := baddisk.CheckFileKinds(w.all[0].dataDir(), w.all[0].storeDir("p2")); err != nil {
				t.Error(err)
			}
		})
	}
}

// misleading is a cluster in which the judge's events happen differently.
type misleading struct {
	*world
	instead schedule.Event
}

func (m misleading) Begin(e schedule.Event) (end func()) {
	if e.Verb == schedule.Disk {
		e = m.instead
	}
	return m.world.Begin(e)
}

func (misleading) Tidy() {}

// The judge expects a stall of one disk, and must object if the cluster behaves as if something else had happened.
func TestRulesForOneBadDiskCanFail(t *testing.T) {
	tier.Costly(t)
	for instead, want := range map[string]string{
		"isolate a,b":                   "rule 2: no write",
		"step-clock a time=1s":          "rule 3: no finding has named",
		"disk b disks=data fault=stall": "rule 3: the healthy disk",
	} {
		s, err := schedule.Parse("cluster servers=3 side\n" + instead + "\ndisk a disks=data fault=stall for=62s")
		if err != nil {
			t.Fatal(err)
		}
		inWorld(t, s.Cluster, func(t *testing.T, w *world) {
			judge.New(w.Journal, misleading{w, s.Events[0]}, s.Cluster, judge.Guaranteed).Follow(s.Events[1:])
			if found := w.Found(); !strings.HasPrefix(found, want) {
				t.Errorf("%s: got %.200q, want %s", instead, found, want)
			}
		})
	}
}
