// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"cmp"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule/generate"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
)

// sampleLimits allow for a busy machine. The guaranteed times are asserted in virtual time.
var sampleLimits = judge.Limits{Outage: 30 * time.Second, Naming: processWriteTime, Recovery: processConvergeTime, Noisy: true}

// TestDiskSample runs cells of sim.TestDiskSweep with real processes, TLS and ext4. It draws one cell for each
// fault, or only one cell in a sample.
func TestDiskSample(t *testing.T) {
	sweep := readSweep(t)
	t.Parallel()
	// The test itself cannot change a file system that hangs.
	cells := slices.DeleteFunc(baddisk.Cells(), func(c baddisk.Cell) bool { return c.Failover && c.Disk == baddisk.Data && !c.PowerCut })
	seed := cmp.Or(*firstSeed, sweep.Seed)
	drawn := map[baddisk.Fault]bool{}
	for i, cell := range chance.Shuffled(rand.New(rand.NewPCG(seed, 0)), cells) {
		if drawn[cell.Fault] && !*everyCell {
			continue
		}
		drawn[cell.Fault] = true
		t.Run(cell.String(), func(t *testing.T) { newEngines(t, "").mustHold(t, generate.Cell(cell), seed+uint64(i)) })
		if sweep.Extent == sample.Sample && !*everyCell {
			break
		}
	}
}

// TestSecondEventSample does the same for sim.TestSecondEvents, with one pair for each kind of event. A rolling restart is an
// upgrade from HOLDFAST_RELEASED_BINARY.
func TestSecondEventSample(t *testing.T) {
	sweep := readSweep(t)
	t.Parallel()
	seed := cmp.Or(*firstSeed, sweep.Seed)
	drawn := map[generate.Second]bool{}
	for i, pair := range chance.Shuffled(rand.New(rand.NewPCG(seed, 0)), generate.Pairs()) {
		if needsSimulator(pair) || (!*everyCell && (drawn[pair.Second] || !pair.IsBrief())) {
			continue
		}
		drawn[pair.Second] = true
		released := ""
		if pair.Second == generate.RollingRestart {
			released = os.Getenv("HOLDFAST_RELEASED_BINARY")
		}
		// The seed names the log of a failure, so it differs from those of the cells.
		t.Run(pair.String(), func(t *testing.T) { newEngines(t, released).mustHold(t, generate.Paired(pair), seed-uint64(i+1)) })
		if sweep.Extent == sample.Sample && !*everyCell {
			break
		}
	}
}

// needsSimulator reports whether a pair needs a spare machine, the simulator's rules for lost writes and damage, or errors
// inside the process of a release.
func needsSimulator(p generate.Pair) bool {
	changesMachines := slices.ContainsFunc(generate.Paired(p).Events, func(e schedule.Event) bool {
		return e.Verb == schedule.Copy || e.Verb == schedule.Add || e.Verb == schedule.Remove
	})
	injected := p.Fault == baddisk.WriteError || p.Fault == baddisk.ReadOnly
	return changesMachines || p.Fault == baddisk.IgnoredFlushes || p.Fault.Damages() || injected && p.Second == generate.RollingRestart
}

// readSweep skips the test unless the machine can simulate devices.
func readSweep(t *testing.T) sample.Sweep {
	sweep := sample.Read(t)
	if err := faultdisk.Available(); err != nil {
		t.Skip(err)
	}
	return sweep
}

// mustHold starts the cluster of a schedule, and has the judge follow it.
func (es *engines) mustHold(t *testing.T, script schedule.Schedule, seed uint64) {
	es.scheduled = &script.Cluster
	es.partitions = script.Cluster.Partitions()
	es.start(t, seed, script.Cluster.Servers)
	if script.Cluster.Scrub > 0 {
		es.set(settings.ScrubInterval, script.Cluster.Scrub.String())
	}
	rules := judge.New(es.Journal, &stage{es: es, restart: map[string]func(){}}, script.Cluster, sampleLimits)
	rules.Follow(script.Events)
	rules.Conclude()
	es.background.Wait()
	es.report(t, seed)
}
