// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestLastKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var k lastKnown[int]
		expect := func(subject string, read func() int, want int, after time.Duration, problems int) {
			t.Helper()
			start := time.Now()
			if got := k.get(subject, read); got != want || time.Since(start) != after || len(k.problems()) != problems {
				t.Errorf("%d after %v with %v, want %d after %v", got, time.Since(start), k.problems(), want, after)
			}
		}
		release := make(chan struct{})
		blocked := func() int { <-release; return 2 }
		expect("a", func() int { time.Sleep(time.Second); return 1 }, 1, time.Second, 0)
		expect("a", blocked, 1, inspectTimeout, 1)
		expect("a", blocked, 1, inspectTimeout, 1)
		expect("b", blocked, 0, inspectTimeout, 1)
		close(release)
		synctest.Wait()
		expect("a", func() int { return 3 }, 3, 0, 0)
	})
}

// The agent has no supervisor here, so a restart would panic.
func TestNoRestartWhileBootDiskStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAgent(Options{Dir: t.TempDir(), Logger: hclog.NewNullLogger()})
		if err := a.needBootDisk(); err != nil {
			t.Error(err)
		}
		release := make(chan struct{})
		defer close(release)
		_ = a.disks.Do(a.opts.Dir, time.Millisecond, func() error { <-release; return nil })
		if err := a.restartEngine(t.Context()); err == nil || !strings.Contains(err.Error(), "the boot disk is unresponsive") {
			t.Errorf("a restart returned %v", err)
		}
	})
}

func TestTrialExcludesTimeInWhichTheAgentWasBlocked(t *testing.T) {
	began := time.Now()
	running := agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineRunning}}
	var c trialClock
	c.late(began, began.Add(time.Second), running)
	after := time.Duration(0)
	for !c.late(began, began.Add(time.Hour+after), running) {
		after += retryInterval
	}
	if want := trialBound + retryInterval; after != want {
		t.Errorf("the trial ended %v after the stall, want %v", after, want)
	}
}
