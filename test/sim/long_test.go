// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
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

var (
	faultTime   = flag.Duration("time", 0, "how long TestForLong runs")
	virtualTime = flag.Duration("virtual", 0, "how much virtual time TestForLong covers; it overrides -time")
	firstSeed   = flag.Uint64("seed", 0, "the seed of TestHistory, and the first seed of TestForLong, for which 0 draws one")
	onlyPhase   = flag.String("phase", "", "restrict the histories to this kind of phase")
	summaryFile = flag.String("summary", "", "the file to which TestHistory writes its summary")
)

// TestForLong runs histories until they add up to the virtual time of -virtual, or else for the duration of -time.
// Each has its own process, so one that fails, panics or stops virtual time does not affect the others.
func TestForLong(t *testing.T) {
	if *faultTime == 0 && *virtualTime == 0 {
		t.Skip("requires -time or -virtual: run make test-long SUITE=fault")
	}
	r := &runner{t: t, next: cmp.Or(*firstSeed, 1+uint64(rand.Uint32())), virtual: *virtualTime}
	if r.virtual == 0 {
		r.end = time.Now().Add(*faultTime)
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
		sum, err := child(simdisk.TempDir(r.t), r.t.ArtifactDir(), seed)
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
func child(dir, logs string, seed uint64) (sum judge.Summary, err error) {
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	self, err := os.Executable()
	if err != nil {
		return sum, err
	}
	file := filepath.Join(dir, "summary")
	cmd := exec.Command(self, "-test.run=^TestHistory$", "-test.v", "-test.timeout=0",
		fmt.Sprint("-seed=", seed), "-phase="+*onlyPhase, "-summary="+file)
	cmd.Env = append(os.Environ(), "TMPDIR="+dir, "HOLDFAST_FAULT_TRACE=1")
	out, err := cmd.CombinedOutput()
	if b, rerr := os.ReadFile(file); rerr == nil {
		_ = json.Unmarshal(b, &sum) // an error only makes the summary incomplete
	}
	if err == nil {
		return sum, nil
	}
	place, perr := filepath.Abs(filepath.Join(logs, fmt.Sprintf("fault-%d.log", seed)))
	if perr == nil {
		perr = os.WriteFile(place, out, 0o600)
	}
	var why []string
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, judge.FindingPrefix) || strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") || strings.HasPrefix(line, timeStoppedMessage) {
			why = append(why, "  "+strings.TrimSpace(line))
		}
	}
	return sum, errors.Join(fmt.Errorf("%w\n%s\n  what happened: %s\n  again: go test ./test/sim -v -failfast -count 5 -run TestHistory -seed %d", err, strings.Join(why, "\n"), place, seed), perr)
}
