// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vm

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/traffic"
	"github.com/holdfastdb/terraform-provider-holdfast/test/walkthrough"
)

// stalls runs a script of the walkthrough on a node.
func (n *node) stalls(t *testing.T, script string, l *traffic.Traffic) ([]walkthrough.Interval, []walkthrough.Sample) {
	t.Helper()
	shell := newShell(n.Machine) // a separate connection for the duration of the script
	defer shell.Drop()
	return walkthrough.Node{Name: n.Name, Shell: shell, Numbers: lsblkOf(t, n.Machine)[dataSerial].MajMin, Store: n.store}.Run(t, script, l)
}

// testTransientStalls runs wal-flip.sh on the leader. For each stall shorter than max_sync_duration, the log must
// switch to the side disk for about the length of the stall and switch back, and writes must continue. The last stall
// lasts exactly max_sync_duration, so the engine may or may not exit.
func (s *site) testTransientStalls(t *testing.T) {
	n := s.leader(t)
	l := drive(t, s, "flip/")
	pid := n.property(t, engineName, "MainPID")
	stalls, samples := n.stalls(t, walkthrough.Flip, l)
	survived := n.property(t, engineName, "MainPID") == pid
	t.Logf("on %s; the engine survived the last stall: %v", n.Name, survived)
	walkthrough.Flips(t, stalls, samples, survived)
	s.awaitHealthy(t)
	l.NothingLost(t)
	s.tf.AwaitEmptyPlan(t)
}

// testLongStall100 runs long-stall.sh on a follower, with CockroachDB's rule. The node must go down after
// max_sync_duration and recover automatically, while the cluster keeps serving.
//
// The engine is restarted first, so that it opens an existing log. The test fails if logstore.Open does not drop the
// previous engine's cached pages, because the stall then does not delay writes to the existing segments.
func (s *site) testLongStall100(t *testing.T) {
	n := s.follower(t)
	sh(t, n.Machine, "sudo systemctl restart "+engineName)
	s.awaitHealthy(t)
	setExit := func(rule *string) {
		if err := s.leader(t).api.SetSettings(t.Context(), map[string]*string{"storage.max_sync_exit": rule}); err != nil {
			t.Fatal(err)
		}
	}
	setExit(new("always"))
	l := drive(t, s, "long/")
	before := n.property(t, engineName, "NRestarts")
	stalls, samples := n.stalls(t, walkthrough.Long, l)
	setExit(nil)
	if len(stalls) != 1 {
		t.Fatalf("%d stalls: %v", len(stalls), stalls)
	}
	stall := stalls[0]
	if after := n.property(t, engineName, "NRestarts"); after == before {
		t.Errorf("%s did not exit during a stall of %s", n.Name, stall.Length())
	}
	silent := walkthrough.Interval{From: stall.To, To: stall.From}
	for _, x := range samples {
		if x.Failover == nil && x.At.Before(silent.From) {
			silent.From = x.At
		}
		if x.Failover == nil {
			silent.To = x.At
		}
	}
	t.Logf("on %s, which did not answer from %s to %s after the stall began; %d writes", n.Name,
		silent.From.Sub(stall.From).Round(time.Second), silent.To.Sub(stall.From).Round(time.Second), l.Acknowledged())
	if walkthrough.WritesIn(samples, silent) == 0 {
		t.Error("no write arrived while it was down")
	}
	l.AwaitProgress(t, "after the stall")
	s.awaitHealthy(t)
	l.NothingLost(t)
	s.tf.AwaitEmptyPlan(t)
}
