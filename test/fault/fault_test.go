// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

var (
	// traceJournal prints each journal line as it is added. Otherwise, a panic would lose the journal.
	traceJournal = os.Getenv("HOLDFAST_FAULT_TRACE") != ""
	// verbose adds all log output of the servers to the journal.
	verbose = os.Getenv("HOLDFAST_FAULT_TRACE") == "debug"
	// onlyPhase restricts histories to one kind of phase.
	onlyPhase = os.Getenv("HOLDFAST_FAULT_PHASE")
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asHoldfast {
		os.Exit(runHoldfast(os.Args[2:]))
	}
	telemetry.Process() // initialize the process-wide metrics outside any synctest bubble
	os.Exit(m.Run())
}

// number returns the value of a numeric environment variable, or def if it is not set.
func number(t *testing.T, name string, def uint64) uint64 {
	s := os.Getenv(name)
	if s == "" {
		return def
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// TestHistories runs random five-minute histories of a cluster in virtual time. It runs HOLDFAST_FAULT_COUNT histories
// (default 2, or 1 with -short), with consecutive seeds starting at HOLDFAST_FAULT_SEED.
//
//holdfast:suite fault-replay
func TestHistories(t *testing.T) {
	few := uint64(2)
	if testing.Short() {
		few = 1
	}
	first, n := number(t, "HOLDFAST_FAULT_SEED", 1), number(t, "HOLDFAST_FAULT_COUNT", few)
	var sum Summary
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if found := runHistory(t, seed, drawShape(rand.New(rand.NewPCG(seed, 1))), &sum); found != "" {
				t.Errorf("%s\n\nto repeat it: make fault FAULT_SEED=%d", found, seed)
			}
		})
	}
	t.Log(&sum)
	if file := os.Getenv("HOLDFAST_FAULT_SUMMARY"); file != "" {
		b, err := json.Marshal(sum)
		if err == nil {
			err = os.WriteFile(file, b, 0o600)
		}
		if err != nil {
			t.Error(err)
		}
	}
}

// TestLostSyncsAreFound checks that the suite detects disks that acknowledge a log sync without performing it.
func TestLostSyncsAreFound(t *testing.T) {
	if testing.Short() {
		t.Skip("this self-test of the suite is too slow for -short")
	}
	for seed := uint64(1); seed <= 10; seed++ { // the first seed usually suffices
		var sum Summary
		if found := runHistory(t, seed, shape{servers: minServers, partitions: 1, hop: virtual.LocalHop, skipSyncs: true}, &sum); found != "" {
			t.Logf("seed %d: %s", seed, found[:strings.IndexByte(found, '\n')])
			return
		}
	}
	t.Error("no history detected the lost syncs")
}

// TestStallsAreFound checks that the monitor reports a cluster that commits nothing, unless known faults leave it
// without a majority.
func TestStallsAreFound(t *testing.T) {
	for cutOff, want := range []bool{true, true, false} {
		dir := t.TempDir()
		virtual.Test(t, func(t *testing.T) {
			w, err := newWorld(dir, shape{servers: minServers, partitions: 1, hop: virtual.LocalHop})
			if err != nil {
				t.Fatal(err)
			}
			var running sync.WaitGroup
			end := make(chan struct{})
			for _, s := range w.members() {
				running.Go(func() { s.supervise(end) })
			}
			w.setUp()
			stop := w.monitor()
			w.awaitProbe(requestTime)
			for _, s := range w.members()[:cutOff] {
				w.isolate(s.name)
			}
			w.separate([]string{clientMachine}, namesOf(w.all)) // no probe arrives, for a reason that the monitor does not consider
			time.Sleep(w.progressTime() + 2*time.Second)
			stop()
			if found := w.found(); strings.Contains(found, "connected majority") != want {
				t.Errorf("with %d servers cut off, want a finding: %t, got %q", cutOff, want, found)
			}
			close(end)
			running.Wait()
		})
	}
}

// runHistory runs one history. It returns the findings followed by the journal, or "" if there are no findings.
func runHistory(t *testing.T, seed uint64, sh shape, sum *Summary) string {
	t.Helper()
	if os.Getenv("GOMAXPROCS") == "" { // threads contend for the bubble's lock, so one is fastest
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	dir := t.TempDir()
	defer iohook.Install(dir, baddisk.CheckReadCall)()
	var at atomic.Pointer[world]
	stop := watch(&at)
	defer stop()
	virtual.Test(t, func(t *testing.T) {
		w, err := newWorld(dir, sh)
		if err != nil {
			t.Fatal(err)
		}
		at.Store(w)
		w.runHistory(seed, long)
		sum.take(w.journal)
	})
	w := at.Load()
	if load := w.load.Load(); load != nil {
		load.Check()
	}
	return w.found()
}

const (
	// long is the duration of fault injection in one history.
	long = 5 * time.Minute
	// thinkTime is the mean pause between the requests of a busy client.
	thinkTime = 400 * time.Millisecond
)

// watchdogTimeout is the real time that one second of virtual time may take. It allows for a heavily loaded machine.
const watchdogTimeout = 2 * time.Minute

// timeStoppedMessage is the first line of the output of watch.
const timeStoppedMessage = "virtual time stands still"

// watch prints all goroutine stacks and exits the process if virtual time stops advancing. That happens when a
// goroutine waits for a mutex whose holder is waiting for time to pass.
func watch(at *atomic.Pointer[world]) (end func()) {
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
				fmt.Fprintf(os.Stderr, "%s\n%s\n", timeStoppedMessage, b[:runtime.Stack(b, true)])
				os.Exit(2)
			}
			last = now
		}
	}()
	return func() { close(stop) }
}
