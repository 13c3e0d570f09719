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
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

var (
	// aloud has a journal printed line by line: a program that panics prints none.
	aloud = os.Getenv("HOLDFAST_FAULT_TRACE") != ""
	// verbose has it hold everything that servers log.
	verbose = os.Getenv("HOLDFAST_FAULT_TRACE") == "debug"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asHoldfast {
		os.Exit(runHoldfast(os.Args[2:]))
	}
	telemetry.Process() // one per process, and of no bubble
	os.Exit(m.Run())
}

// number is a variable of the environment.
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

// TestHistories runs random histories of a cluster in virtual time, five minutes each: a few,
// or HOLDFAST_FAULT_COUNT from HOLDFAST_FAULT_SEED on.
func TestHistories(t *testing.T) {
	few := uint64(2)
	if testing.Short() {
		few = 1
	}
	first, n := number(t, "HOLDFAST_FAULT_SEED", 1), number(t, "HOLDFAST_FAULT_COUNT", few)
	var sum Summary
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if found := runHistory(t, seed, false, &sum); found != "" {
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

// TestLostSyncsAreFound: where disks say that they synced a log and did not, histories show it.
func TestLostSyncsAreFound(t *testing.T) {
	if testing.Short() {
		t.Skip("it is about the test, and takes longer than that")
	}
	for seed := uint64(1); seed <= 10; seed++ { // the first does, as a rule
		var sum Summary
		if found := runHistory(t, seed, true, &sum); found != "" {
			t.Logf("seed %d: %s", seed, found[:strings.IndexByte(found, '\n')])
			return
		}
	}
	t.Error("nobody noticed")
}

// runHistory returns what must not be, and how it came to it.
func runHistory(t *testing.T, seed uint64, liars bool, sum *Summary) string {
	t.Helper()
	dir := t.TempDir()
	rnd := rand.New(rand.NewPCG(seed, 1))
	var at atomic.Pointer[world]
	stop := watch(&at)
	defer stop()
	bubble(t, func(t *testing.T) {
		w, err := newWorld(dir, rnd, liars)
		if err != nil {
			t.Fatal(err)
		}
		at.Store(w)
		w.live(rnd, seed)
		sum.take(w.journal, w.history)
	})
	w := at.Load()
	w.judgeRegisters(w.history)
	return w.found()
}

// bubble is synctest.Test for a cluster that may leave goroutines: raft does not answer
// everybody who waits for it when it ends.
func bubble(t *testing.T, f func(t *testing.T)) {
	for range 2 { // package node keeps calls for later, whose timers are of their bubble: two collections empty a sync.Pool
		runtime.GC()
	}
	defer func() {
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "main bubble goroutine has exited") {
			panic(r)
		}
	}()
	synctest.Test(t, f)
}

const (
	// long is how long faults happen in one history.
	long = 5 * time.Minute
	// Of clients, each with one request at a time.
	clients   = 6
	thinkTime = 200 * time.Millisecond
)

// live is one history.
func (w *world) live(rnd *rand.Rand, seed uint64) {
	p := draw(rnd, append(w.kinds(), w.forgetting()...), w.names(), long)
	end := make(chan struct{})
	go func() {
		for {
			select {
			case <-time.After(time.Second):
				w.seconds.Add(1)
			case <-end:
				return
			}
		}
	}()
	for _, s := range w.all {
		go s.keep(end)
	}
	quiet := make(chan struct{})
	var running sync.WaitGroup
	targets := w.targets()
	for i := range clients {
		c := &client{id: i, rnd: rand.New(rand.NewPCG(seed, uint64(100+i))), targets: targets, history: w.history, began: w.began}
		running.Go(func() { c.run(quiet, thinkTime) })
	}
	w.follow(p)
	w.note("every fault is over")
	close(quiet)
	running.Wait()
	w.judgeMembers(targets[0])
	w.judge(w.history, targets, inVirtualTime)
	for _, to := range targets {
		to.api.Close()
	}
	close(end)
	for _, s := range w.all {
		<-s.ended
	}
}

// stillTime is how long a second of virtual time may take, on a machine that is busy with other things.
const stillTime = 2 * time.Minute

// stands begins what watch says.
const stands = "virtual time stands still"

// watch ends the program when virtual time stands still, with what waits for what: a
// mutex that somebody holds while time passes.
func watch(at *atomic.Pointer[world]) (end func()) {
	stop := make(chan struct{})
	go func() {
		tick := time.NewTicker(stillTime)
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
				fmt.Fprintf(os.Stderr, "%s\n%s\n", stands, b[:runtime.Stack(b, true)])
				os.Exit(2)
			}
			last = now
		}
	}()
	return func() { close(stop) }
}
