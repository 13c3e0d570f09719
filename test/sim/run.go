// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/workload"
)

const (
	// thinkTime is the mean pause between the requests of a busy client.
	thinkTime = 400 * time.Millisecond
	// busyTime is the longest schedule with that pause. A longer one spreads as many requests over its length.
	busyTime = 8 * time.Minute
)

// A Result is the outcome of a schedule.
type Result struct {
	// Findings has the violations of guarantees, followed by the journal. It is empty if there are none.
	Findings string
	Summary  judge.Summary
}

// Run runs a schedule in virtual time, and judges it.
func Run(t *testing.T, s schedule.Schedule) Result {
	t.Helper()
	return runJudged(t, s, true)
}

// runJudged is Run. Without excusesLosses, a lost write is a finding even if the schedule breaks an assumption.
func runJudged(t *testing.T, s schedule.Schedule, excusesLosses bool) (r Result) {
	t.Helper()
	telemetry.Process() // initializes the process-wide metrics outside the bubble
	var at atomic.Pointer[world]
	defer watch(&at, s)()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, s.Cluster)
		at.Store(w)
		w.run(func() { w.exercise(s.Events, excusesLosses) })
		r.Summary.Take(w.Journal)
	})
	w := at.Load()
	if load := w.load.Load(); load != nil {
		load.Check()
	}
	r.Findings = w.Found()
	return r
}

// exercise runs the events under load, and applies every guarantee during and after them.
func (w *world) exercise(events []schedule.Event, excusesLosses bool) {
	length := max(schedule.Length(events), time.Minute)
	think := time.Duration(float64(thinkTime) * max(1, float64(length)/float64(busyTime)))
	load := workload.Start(workload.Config{
		Seed: w.config.Seed, Light: !w.config.FullLoad, Began: w.Began, Duration: length, Think: think,
		Nodes: w.endpoints, Partitions: w.config.Partitions(), Token: w.token(), Note: w.Note, Fail: w.Fail, Count: w.Count,
		Slack: 6 * (w.config.Heartbeat() - time.Second), // blocking queries detect a lost leader after six heartbeat timeouts
	})
	defer load.Close()
	w.load.Store(load)
	rules := judge.New(w.Journal, w, w.config, judge.Guaranteed)
	if excusesLosses {
		w.losses.allow(rules.ForgetWritesSince)
	}
	w.judgeSessions()
	stop := w.monitor()
	rules.Follow(events)
	stop()
	load.Stop()
	if !w.awaitMembers(w.members()) {
		return
	}
	load.Verify()
	w.judgeReplicas()
	w.judgeBackups()
	if load.Restores() {
		rules.ForgetWrites()
	}
	rules.Conclude()
}

// watchdogTimeout is the real time that one second of virtual time may take. It allows for a heavily loaded machine.
const watchdogTimeout = 2 * time.Minute

// timeStoppedMessage is the first line of the output of watch.
const timeStoppedMessage = "virtual time stands still"

// watch prints all goroutine stacks and exits the process if virtual time stops advancing. That happens when a
// goroutine waits for a mutex whose holder is waiting for time to pass.
func watch(at *atomic.Pointer[world], s schedule.Schedule) (end func()) {
	stop := make(chan struct{})
	go func() {
		tick := time.NewTicker(watchdogTimeout)
		defer tick.Stop()
		for last := int64(-1); ; {
			select {
			case <-stop:
				return
			case <-tick.C:
			}
			now := int64(0)
			if w := at.Load(); w != nil {
				now = w.seconds.Load()
			}
			if now == last {
				b := make([]byte, 64<<20)
				fmt.Fprintf(os.Stderr, "%s\n%v\n%s\n", timeStoppedMessage, s, b[:runtime.Stack(b, true)])
				os.Exit(2)
			}
			last = now
		}
	}()
	return func() { close(stop) }
}
