// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule/generate"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var scheduleFile = flag.String("schedule", "", "run only the schedule in this file")

func TestMain(m *testing.M) {
	telemetry.Process() // initializes the process-wide metrics outside any bubble
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	os.Exit(m.Run())
}

// mustHold fails the test if the judge has a finding.
func mustHold(t *testing.T, s schedule.Schedule) judge.Summary {
	t.Helper()
	t.Logf("To run this schedule again, save it and use go test ./test/sim -v -run TestKept -schedule FILE:\n%v", s)
	result := Run(t, s)
	if result.Findings != "" {
		t.Error(result.Findings)
	}
	return result.Summary
}

// oneIfShort returns the first case in the short tier, and otherwise all of them.
func oneIfShort[T any](cases []T) []T {
	if tier.Quick() {
		return cases[:1]
	}
	return cases
}

// forEachFile runs a subtest for each schedule that matches a pattern.
func forEachFile(t *testing.T, pattern string, test func(t *testing.T, s schedule.Schedule, text string)) {
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatal(errors.Join(errors.New("there is no file "+pattern), err))
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			s, err := schedule.Parse(string(text))
			if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			test(t, s, string(text))
		})
	}
}

// quickSchedules are the files in testdata that the short tier runs. They are brief, and each has another kind of fault.
var quickSchedules = []string{
	"copy-across-a-partition", "full-follower-of-two", "lost-writes-after-a-restart", "new-server-moves",
	"peer-returns-during-stall", "power-cut-on-side-disks", "received-snapshot-fails", "wrong-clocks",
}

// TestKept runs the schedules in testdata.
func TestKept(t *testing.T) {
	forEachFile(t, cmp.Or(*scheduleFile, "testdata/*.txt"), func(t *testing.T, s schedule.Schedule, _ string) {
		if *scheduleFile == "" && !slices.Contains(quickSchedules, path.Base(t.Name())) {
			tier.Costly(t)
		}
		summary := mustHold(t, s)
		if strings.Contains(t.Name(), "/lost-writes") && summary.Counts[reportedLosses] == 0 {
			t.Error("the schedule has lost no write")
		}
		if strings.Contains(t.Name(), "/all-servers-") && summary.Counts[readsDuringStalls] == 0 {
			t.Error("nothing was read during the stall")
		}
	})
}

// TestJudgeFinds runs schedules that break an assumption. Their first line is a pattern for the finding.
func TestJudgeFinds(t *testing.T) {
	tier.Costly(t)
	forEachFile(t, "testdata/findings/*.txt", func(t *testing.T, s schedule.Schedule, text string) {
		want, _, _ := strings.Cut(strings.TrimPrefix(text, "# "), "\n")
		found, _, _ := strings.Cut(runJudged(t, s, false).Findings, "\n\n")
		if !regexp.MustCompile(want).MatchString(found) {
			t.Errorf("got %q, want %s", found, want)
		}
	})
}

// TestDiskSweep runs the cells of one bad disk: by default, a selection that has every fault in every situation.
func TestDiskSweep(t *testing.T) {
	sweep := sample.Read(t)
	cells := sample.Draw(sweep, 200, baddisk.Cells())
	if sweep.Extent == sample.Default {
		cells = baddisk.Cover(cells)
	}
	for _, cell := range oneIfShort(cells) {
		t.Run(cell.String(), func(t *testing.T) {
			t.Parallel()
			mustHold(t, generate.Cell(cell))
		})
	}
}

// TestSecondEvents crosses each fault of a disk with a second event. By default, it runs a fixed sample of the brief pairs.
func TestSecondEvents(t *testing.T) {
	sweep, size, pairs := sample.Read(t), 100, generate.Pairs()
	if sweep.Extent == sample.Default {
		sweep, size = sample.Sweep{Extent: sample.Sample}, 6
		pairs = slices.DeleteFunc(pairs, func(p generate.Pair) bool { return !p.IsBrief() })
	}
	for _, pair := range oneIfShort(sample.Draw(sweep, size, pairs)) {
		t.Run(pair.String(), func(t *testing.T) {
			t.Parallel()
			mustHold(t, generate.Paired(pair))
		})
	}
}

// TestStarts starts and restarts nodes in every order, with kept, new and swapped addresses. By default, it tries one order.
func TestStarts(t *testing.T) {
	sweep := sample.Read(t)
	all := generate.Starts(sweep.Seed)
	if sweep.Extent == sample.Default {
		all = generate.Starts(1)[69:] // the client node starts first
	}
	for i, s := range oneIfShort(all) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			mustHold(t, s)
		})
	}
}

// TestOperations maintains clusters that are configured as for Consul. By default, it takes each kind of step once. It fails
// if a client node forgets its servers or never follows a rebuilt cluster, and if Node.presence never reports a server as gone.
func TestOperations(t *testing.T) {
	all := generate.EveryOperation(1)
	if sweep := sample.Read(t); sweep.Extent != sample.Default {
		for seed := range uint64(150) {
			all = append(all, generate.Operations(sweep.Seed+seed, 5))
		}
		all = sample.Draw(sweep, 25, all)
	}
	for i, s := range oneIfShort(all) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			mustHold(t, s)
		})
	}
}

// TestNeighbours has an unrelated cluster take over freed addresses and names before an outage. By default, it tries each outage
// and each kind of neighbour.
func TestNeighbours(t *testing.T) {
	const length = 45 * time.Second
	cases := []generate.Neighbourhood{
		{Outage: generate.ClientCutOff, Neighbour: schedule.CopiedNeighbour, Neighbours: 1, For: length},
		{Outage: generate.AllReboot, Neighbours: 1, Key: schedule.SharedKey, For: length},
		{Outage: generate.EmptyServerCutOff, Neighbour: schedule.NewNeighbour, Neighbours: 1, For: length},
		{Outage: generate.AllServersMove, Neighbours: 3, For: length},
		{Outage: generate.AllServersMove, Neighbour: schedule.OtherDatacenter, Neighbours: 3, For: length},
	}
	if sweep := sample.Read(t); sweep.Extent != sample.Default {
		cases = sample.Draw(sweep, 20, generate.Neighbourhoods())
	}
	for _, n := range oneIfShort(cases) {
		t.Run(n.String(), func(t *testing.T) {
			t.Parallel()
			if mustHold(t, generate.Beside(n)).Counts[readsBesideNeighbour] == 0 {
				t.Error("no node was asked for its cluster")
			}
		})
	}
}

// TestPhases runs one random schedule for each kind of phase.
func TestPhases(t *testing.T) {
	for i, phase := range oneIfShort(generate.Phases()) {
		t.Run(string(phase), func(t *testing.T) {
			t.Parallel()
			mustHold(t, generate.Random(uint64(i), 1, phase))
		})
	}
}

// TestHistory runs the random schedule of -seed, which lasts about five minutes.
func TestHistory(t *testing.T) {
	if *firstSeed == 0 {
		t.Skip("requires -seed")
	}
	only := generate.Phase(*onlyPhase)
	if only != "" && !slices.Contains(generate.Phases(), only) {
		t.Fatalf("-phase is %q: use one of %q", only, generate.Phases())
	}
	if os.Getenv("GOMAXPROCS") == "" { // threads contend for the bubble's lock, so one is fastest
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	var sum judge.Summary
	t.Run(fmt.Sprint(*firstSeed), func(t *testing.T) { sum = mustHold(t, generate.Random(*firstSeed, 4, only)) })
	t.Log(&sum)
	if *summaryFile != "" {
		b, err := json.Marshal(sum)
		if err == nil {
			err = os.WriteFile(*summaryFile, b, 0o600)
		}
		if err != nil {
			t.Error(err)
		}
	}
}
