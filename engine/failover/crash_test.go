// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestCrashEverywhere covers power failures and torn records. A machine runs through hangs, failovers, drains, fences
// and failbacks with random latencies. A power failure is simulated before every change to a disk, including in the
// middle of a batch. A restart must recover a prefix of the operations that includes all acknowledged ones, even after
// a second power failure during its replay.
//
// The table checks that the test detects the omission of each listed sync. The fence's sync is not listed: without it,
// recovery finds an older fence, which is harmless (rule 2). The test also fails if recovery truncates without writing
// a fence first, because the second recovery then appends to a log that is too short.
func TestCrashEverywhere(t *testing.T) {
	tier.Costly(t)
	for _, tc := range []struct {
		name   string
		forget vfstest.Match
		seeds  uint64
		caught bool
	}{
		{"sound", vfstest.Match{Under: "/nowhere"}, 6, false},
		{"without the journal's sync", vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, 6, true},
		{"without the primary's sync", vfstest.Match{Kind: vfstest.SyncData, Name: "*.wal"}, 6, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			failures := 0
			if !tier.Has(tier.Long) {
				tc.seeds = 2 // one per hedge mode
			}
			for seed := range tc.seeds {
				if tc.caught && failures > 0 {
					break
				}
				synctest.Test(t, func(t *testing.T) {
					bad, points := crashStory(t, seed, tc.forget)
					failures += len(bad)
					if !tc.caught && len(bad) > 0 {
						t.Errorf("seed %d: %d of %d power cuts, the first: %v", seed, len(bad), points, bad[0])
					}
					if points < 300 {
						t.Errorf("seed %d: only %d power cuts", seed, points)
					}
				})
			}
			if tc.caught && failures == 0 {
				t.Error("no power cut found anything wrong")
			}
		})
	}
}

// The files are small, because each power failure copies them.
const (
	crashSegment = 32 << 10
	crashJournal = 12 << 10
)

// crashStory runs one history. It returns the violations found and the number of simulated power failures.
func crashStory(t *testing.T, seed uint64, forget vfstest.Match) (bad []error, points int) {
	m := newMachine(t, vfstest.NewMem(walDir, sideRoot), func(c *Config) {
		c.JournalFileSize, c.JournalBudget = crashJournal, 8*crashJournal
		c.MemoryBudget = 1 // spill everything that can be
		if seed%2 == 1 {
			c.Hedge = HedgeAtOnce
		}
	})
	m.segment = crashSegment
	m.fs = vfstest.Forgetful(m.stall, forget)
	rnd := rand.New(rand.NewPCG(seed, 3))
	m.slow(func(op vfstest.Op) time.Duration { // stateless, because it is called concurrently
		if op.Kind&vfstest.Syncs == 0 {
			return 0
		}
		return time.Duration(1+(uint64(op.Off)+uint64(len(op.Path))*7+seed)%5) * time.Millisecond
	})
	h := &history{images: []image{{first: 1}}}
	m.faults.OnChange(func(step int, op vfstest.Op) {
		h.mu.Lock()
		images, acked := slices.Clone(h.images), h.acked
		h.mu.Unlock()
		for _, p := range []vfstest.Policy{vfstest.LoseAll(), vfstest.KeepAll(), vfstest.Tear(uint64(step))} {
			points++
			if err := checkRecovery(m.mem.CrashClone(p), images[acked:], points%20 == 0); err != nil {
				bad = append(bad, fmt.Errorf("%v: %w", vfstest.Point{Step: step, Op: op, Policy: p}, err))
			}
		}
	})
	m.start()
	asRig := &rig{t: t, log: m.log}
	inFlight := newInFlight()
	term := uint64(1)
	for step := range 40 {
		switch rnd.IntN(9) {
		case 0, 1, 2, 3:
			h.append(asRig, rnd, term, step, inFlight)
		case 4:
			term++
			h.set(asRig, term, inFlight)
		case 5:
			h.truncate(asRig, rnd, inFlight)
		case 6:
			m.stall.Hang(onData, vfstest.Moment(rnd.IntN(2)))
		case 7, 8:
			m.stall.Release()
		}
		time.Sleep(time.Duration(rnd.IntN(60)) * time.Millisecond)
		if rnd.IntN(8) == 0 {
			time.Sleep(4 * time.Second)
		}
	}
	m.stall.Release()
	inFlight.Wait()
	m.until("the primary to catch up", drained)
	m.faults.OnChange(nil)
	m.shutdown()
	return bad, points
}

// checkRecovery restarts a log on mem and checks that it matches one of the images. If again is true, it also simulates a power
// failure before every step of the recovery.
func checkRecovery(mem *vfstest.Mem, images []image, again bool) error {
	var errs []error
	recovering := vfstest.NewFaults(mem)
	recovering.OnChange(func(step int, _ vfstest.Op) {
		if !again {
			return
		}
		if _, err := recovered(mem.CrashClone(vfstest.Tear(uint64(step))), images); err != nil {
			errs = append(errs, fmt.Errorf("and again at step %d of the recovery: %w", step, err))
		}
	})
	_, err := recovered(recovering, images)
	return errors.Join(append(errs, err)...)
}

func recovered(fsys vfs.FS, images []image) (image, error) {
	l, err := Open(context.Background(), Config{
		FS: fsys, Dir: dataDir, Previous: []string{sideRoot}, Cluster: "c", Node: "a", Store: "s", Partition: "default",
		Open:            func() (Store, error) { return vfstest.OpenWAL(fsys, walDir, crashSegment) },
		JournalFileSize: crashJournal, JournalBudget: 8 * crashJournal,
	})
	if err != nil {
		return image{}, err
	}
	got, err := imageOf(l)
	if err := errors.Join(err, l.Close(context.Background())); err != nil {
		return got, err
	}
	for _, want := range images {
		if want.String() == got.String() || len(want.logs) == 0 && len(got.logs) == 0 && want.term == got.term {
			return got, nil
		}
	}
	return got, fmt.Errorf("the log is %v; acknowledged: %v; history from there: %v", got, images[0], images[1:])
}

func imageOf(l *Log) (image, error) {
	first, _ := l.FirstIndex()
	last, _ := l.LastIndex()
	got := image{first: max(first, 1)}
	for i := first; last != 0 && i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil {
			return got, fmt.Errorf("entry %d: %w", i, err)
		}
		got.logs = append(got.logs, string(e.Data))
	}
	if n, err := l.GetUint64([]byte("CurrentTerm")); err == nil {
		got.term = n
	}
	return got, nil
}
