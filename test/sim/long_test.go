// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
)

// TestForLong runs histories until they add up to HOLDFAST_FAULT_VIRTUAL of virtual time, or else for HOLDFAST_FAULT_TIME.
// Each has its own process, so one that fails, panics or stops virtual time does not affect the others.
//
//holdfast:suite fault
func TestForLong(t *testing.T) {
	r := &runner{t: t, next: judge.EnvNumber(t, "HOLDFAST_FAULT_SEED", uint64(rand.Uint32()))}
	if os.Getenv("HOLDFAST_FAULT_VIRTUAL") != "" {
		r.virtual = judge.EnvDuration(t, "HOLDFAST_FAULT_VIRTUAL")
	} else {
		r.end = time.Now().Add(judge.FaultTime(t))
	}
	t.Parallel()
	t.Logf("histories in virtual time, starting at seed %d", r.next)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(r.run)
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	tick := time.NewTicker(reportInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.mu.Lock()
			t.Logf("%d histories, %v of virtual time, %d with findings", r.sum.Histories, r.sum.Time.Round(time.Minute), len(r.failed))
			r.mu.Unlock()
		case <-done:
			t.Log(&r.sum)
			if slices.Sort(r.failed); len(r.failed) > 0 {
				t.Errorf("failing seeds: %v", r.failed)
			}
			return
		}
	}
}

// reportInterval is the time between progress reports.
const reportInterval = 30 * time.Second

// runner hands out seeds until both of its limits are reached.
type runner struct {
	t       *testing.T
	end     time.Time
	virtual time.Duration

	mu     sync.Mutex
	next   uint64 // seed
	sum    judge.Summary
	failed []uint64
}

func (r *runner) nextSeed() (seed uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next++
	covered := max(r.sum.Time, time.Duration(len(r.failed))*5*time.Minute) // a history that panics reports no time
	return r.next - 1, time.Now().Before(r.end) || covered < r.virtual
}

func (r *runner) run() {
	for seed, ok := r.nextSeed(); ok; seed, ok = r.nextSeed() {
		sum, err := child(simdisk.TempDir(r.t), seed)
		r.mu.Lock()
		r.sum.Merge(&sum)
		if err != nil {
			r.failed = append(r.failed, seed)
			r.t.Errorf("seed %d: %v", seed, err)
		}
		r.mu.Unlock()
	}
}

// child runs one history in a separate process. Its error lists the findings and the path of the journal.
func child(dir string, seed uint64) (sum judge.Summary, err error) {
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	self, err := os.Executable()
	if err != nil {
		return sum, err
	}
	file := filepath.Join(dir, "summary")
	cmd := exec.Command(self, "-test.run=^TestHistories$", "-test.v", "-test.timeout=0")
	cmd.Env = append(os.Environ(), "TMPDIR="+dir, fmt.Sprint("HOLDFAST_FAULT_SEED=", seed), "HOLDFAST_FAULT_COUNT=1",
		"HOLDFAST_FAULT_TRACE=1", "HOLDFAST_FAULT_SUMMARY="+file)
	out, err := cmd.CombinedOutput()
	if b, rerr := os.ReadFile(file); rerr == nil {
		_ = json.Unmarshal(b, &sum) // an error only makes the summary incomplete
	}
	if err == nil {
		return sum, nil
	}
	place, perr := filepath.Abs(filepath.Join(os.Getenv("HOLDFAST_FAULT_LOGS"), fmt.Sprintf("fault-%d.log", seed)))
	if perr == nil {
		perr = os.WriteFile(place, out, 0o600)
	}
	var why []string
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, judge.FindingPrefix) || strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") || strings.HasPrefix(line, timeStoppedMessage) {
			why = append(why, "  "+strings.TrimSpace(line))
		}
	}
	return sum, errors.Join(fmt.Errorf("%w\n%s\n  what happened: %s\n  again: make fault FAULT_SEED=%d", err, strings.Join(why, "\n"), place, seed), perr)
}
