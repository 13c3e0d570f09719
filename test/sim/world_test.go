// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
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
		inWorld(t, schedule.Cluster{Servers: 3, Side: true, Backend: backend}, func(t *testing.T, w *world) {
			w.snapshot()
			time.Sleep(time.Second) // for the files that are written in the background
			if err := baddisk.CheckFileKinds(w.all[0].dataDir(), w.all[0].sideDir()); err != nil {
				t.Error(err)
			}
		})
	}
}
