// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/workload"
	"github.com/holdfastdb/terraform-provider-holdfast/test/scratch"
)

// asHoldfast, as the first argument, makes the test binary act as the holdfast command.
const asHoldfast = "-as-holdfast"

// holdfast returns a command line that runs the test binary as the holdfast command.
func holdfast(args ...string) []string {
	self, err := os.Executable()
	if err != nil {
		panic(err) // does not fail on Linux
	}
	return append([]string{self, asHoldfast}, args...)
}

func runHoldfast(args []string) int {
	if args[0] == "engine" {
		base := strings.TrimSuffix(args[len(args)-1], ".json")
		hookDisk(base + dataSuffix)
		hookDisk(base + sideSuffix)
	}
	return cli.Run(context.Background(), args, cli.Env{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Version: "test"})
}

// scratchDirs manages the scratch directories of clusters that run as real processes.
var scratchDirs = scratch.Kind{Prefix: "holdfast-fault-", Release: release}

// release kills the processes and removes the mounts that a killed test run left in dir.
func release(dir string) error {
	for bound := time.Now().Add(20 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		left := 0
		procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
		for _, p := range procs {
			line, _ := os.ReadFile(p) // the process may have exited
			if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(p))); err == nil && strings.Contains(string(line), dir+"/") {
				left++
				_ = syscall.Kill(pid, syscall.SIGKILL) // the process may have exited
			}
		}
		mounts, merr := mountinfo.Read()
		for _, m := range slices.Backward(mounts) {
			if strings.HasPrefix(m.Point, dir+"/") {
				left++
				thaw(m.Point)
				_ = unix.Unmount(m.Point, unix.UMOUNT_NOFOLLOW) // a busy mount is retried in the next round
			}
		}
		if left == 0 || time.Now().After(bound) {
			if left > 0 {
				err = errors.Join(err, fmt.Errorf("%s: %d processes and mounts do not go away", dir, left))
			}
			return errors.Join(err, merr)
		}
	}
}

const fiThaw = 0xC0045878 // see package stall

func thaw(point string) {
	if d, err := os.Open(point); err == nil {
		_ = unix.IoctlSetInt(int(d.Fd()), fiThaw, 0) // fails if the file system is not frozen, which is usual
		_ = d.Close()
	}
}

const (
	// realTime is how long the faults of one history last.
	realTime = 90 * time.Second
	// realThinkTime is the mean pause of the busiest clients.
	realThinkTime = 50 * time.Millisecond
	// historiesPerCluster run one after the other on the same data.
	historiesPerCluster = 4
)

// TestProcesses runs clusters of real processes for the duration of -time. If HOLDFAST_RELEASED_BINARY is set, every
// other cluster starts on that binary and is upgraded during its first history.
func TestProcesses(t *testing.T) {
	t.Parallel()
	seed := cmp.Or(*firstSeed, uint64(rand.Uint32()))
	if err := scratchDirs.Sweep(); err != nil {
		t.Log(err) // leftovers of earlier runs do not affect this one
	}
	binaries := []string{os.Getenv("HOLDFAST_RELEASED_BINARY"), ""}
	if binaries[0] == "" {
		t.Log("HOLDFAST_RELEASED_BINARY is not set: no mixed versions")
	}
	var sum judge.Summary
	for i, end := 0, time.Now().Add(*faultTime); time.Now().Before(end); i, seed = i+1, seed+historiesPerCluster {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			es := startEngines(t, seed, binaries[i%2])
			for n := range uint64(historiesPerCluster) {
				es.runHistory(seed + n)
				sum.Take(es.Journal)
				es.report(t, seed+n)
				t.Logf("%v left: %d histories of processes", max(0, time.Until(end).Round(time.Second)), sum.Histories)
				if time.Now().After(end) {
					return
				}
			}
		})
	}
	t.Log(&sum)
}

// startEngines starts a cluster whose shape follows the seed.
func startEngines(t *testing.T, seed uint64, released string) *engines {
	es := newEngines(t, released)
	if seed%5 < 3 {
		es.partitions = append(es.partitions, "p2")
	}
	servers := 3
	if seed%3 == 0 { // a leaving server gives up its vote only in a cluster of more than three
		servers = 5
	}
	es.start(t, seed, servers)
	return es
}

// newEngines returns a cluster without nodes.
func newEngines(t *testing.T, released string) *engines {
	place, err := scratchDirs.Make()
	if err != nil {
		t.Fatal(err)
	}
	es := &engines{
		Journal: judge.NewJournal(), dir: place.Path, released: released,
		partitions: []string{"default"}, devices: map[string]*faultdisk.Disk{},
	}
	t.Cleanup(func() {
		if err := errors.Join(es.close(), place.Remove()); err != nil {
			t.Error(err)
		}
	})
	return es
}

// start creates the nodes, which run until the test finishes.
func (es *engines) start(t *testing.T, seed uint64, servers int) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	if err := es.prepare(rand.New(rand.NewPCG(seed, 1)), servers); err != nil {
		t.Fatal(err)
	}
	for _, e := range es.all {
		t.Cleanup(e.api.Close)
		running.Go(func() { e.supervise(t.Context()) })
	}
	es.setUp()
	if es.released != "" && es.scheduled == nil {
		es.all[0].install("")
	}
	es.report(t, seed)
}

// report fails the test if there are findings, and saves the journal and the nodes' logs.
func (es *engines) report(t *testing.T, seed uint64) {
	for _, e := range es.all {
		e.judgeLog()
	}
	found := es.Found()
	if found == "" {
		return
	}
	text := fmt.Appendf(nil, "%s\n\nTimes are in seconds since %s.\n", found, es.Began.Format(time.RFC3339Nano))
	for _, e := range es.all {
		log, _ := os.ReadFile(e.log) // judgeLog has reported any error
		text = fmt.Appendf(text, "\n== log of %s\n%s", e.name, log)
	}
	file := filepath.Join(t.ArtifactDir(), fmt.Sprintf("fault-processes-%d.log", seed))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Error(err)
	}
	findings, _, _ := strings.Cut(found, "\n\n")
	t.Fatalf("seed %d: %s\njournal and logs: %s", seed, findings, file)
}

// runHistory runs one history.
func (es *engines) runHistory(seed uint64) {
	rnd, name := rand.New(rand.NewPCG(seed, 2)), fmt.Sprint(seed)
	if hop := time.Duration(chance.Pick(rnd, 0, 1, 10, 30, 60)) * time.Millisecond; es.network != nil {
		es.network.SetDelay(hop)
		es.Note("hops take %v", hop)
		es.Count(fmt.Sprint("histories with hops of ", hop))
	}
	es.set(settings.Hedge, chance.Pick(rnd, "auto", "auto", "0s"))
	es.awaitWrites(name)
	load := workload.Start(workload.Config{
		Seed: seed, Prefix: name + "/", Began: es.Began, Duration: realTime, Nodes: es.endpoints, Partitions: es.partitions, Token: managementToken,
		Think: realThinkTime, Slack: 30 * time.Second, Note: es.Note, Fail: es.Fail, Count: es.Count,
	})
	es.load.Store(load)
	if *onlyPhase == "" || *onlyPhase == "random" || es.released != "" {
		es.injectFaults(rnd)
		es.await("every log is in its configured backend", processConvergeTime, es.retryConversions)
	}
	es.singleFaults(rnd)
	es.awaitWrites(name)
	load.Stop()
	es.load.Store(nil)
	es.awaitPartitions("all servers vote", processConvergeTime, es.sameVoters)
	if !es.stuck.Load() {
		load.Verify()
	}
	es.awaitPartitions("all replicas are equal", processConvergeTime, es.sameReplicas)
	es.await("a backup is current", processConvergeTime, func(context.Context) error { return es.verifyBackups(name) })
	if !es.stuck.Load() {
		load.Cleanup()
	}
	load.Close()
	load.Check()
}

// injectFaults follows a random plan, and upgrades the cluster meanwhile if it runs the release.
func (es *engines) injectFaults(rnd *rand.Rand) {
	ctx, cancel := context.WithTimeout(context.Background(), realTime)
	defer cancel()
	if es.released != "" {
		es.background.Go(func() { es.upgrade(ctx) })
	}
	var p plan
	for len(p) < 8 { // real time is too scarce for nearly empty plans
		p = draw(rnd, es.kinds(ctx), es.names(), realTime)
	}
	es.follow(p)
	<-ctx.Done()
	es.background.Wait()
	if es.released == "" {
		es.liftRates()
	}
	es.released = ""
	es.Note("every fault is over")
}
