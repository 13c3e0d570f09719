// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// These tests run in virtual time, in which only the disks take time, so their measurements are exact.

// bound is the longest that an operation may take while the primary hangs: the hedge delay H plus two syncs of the side
// disk, one of which may already be in progress.
const bound = minHedge + 2*sideSync + 500*time.Microsecond // plus the transfer time

// TestOneHang issues 200 writes per second during a hang of 30 s. One write waits for H, and all others
// wait only for the side disk.
//
// If operations of an open epoch are journaled only once they are late themselves (submitLocked without issueLocked),
// the second write hangs with the disk.
func TestOneHang(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.load(5*time.Millisecond, time.Second)
		hang := m.stall.Hang(onData, vfstest.Before)
		if worst := m.load(5*time.Millisecond, 30*time.Second); worst > bound {
			t.Errorf("the worst write took %v, want at most %v", worst, bound)
		}
		slow := 0
		for _, d := range m.took {
			if d > 2*sideSync {
				slow++
			}
		}
		if slow != 1 {
			t.Errorf("%d writes waited for more than the side; one should have", slow)
		}
		if s := m.log.Status(); s.Active != "secondary" || s.Switches != 1 || s.Hedges != 0 || s.Secondary < 29*time.Second {
			t.Errorf("%+v", s)
		}
		hang.Release()
		if worst := m.load(5*time.Millisecond, 10*time.Second); worst > bound {
			t.Errorf("during failback the worst write took %v, want at most %v", worst, bound)
		}
		m.until("failback", healthy)
		if s := m.log.Status(); s.Switches != 2 || s.Hedges != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// TestOneOperationWaits checks that a single write with no successor is hedged and leads to a failover.
//
// Without the watcher, Active stays "primary".
func TestOneOperationWaits(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "b")
		if worst := m.worst(); worst > bound {
			t.Errorf("it took %v", worst)
		}
		time.Sleep(DefaultThreshold)
		if s := m.log.Status(); s.Active != "secondary" || s.Stalled != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// With repeated stalls inside one segment, the tenth is no worse than the first. This includes stalls of 200 ms every
// few seconds.
//
// If hangs count towards the latencies from which H is computed (hedge.observe without its threshold), the second stall
// takes 50 ms.
func TestTenStalls(t *testing.T) {
	for _, long := range []time.Duration{60 * time.Millisecond, 200 * time.Millisecond, 5 * time.Second} {
		t.Run(long.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				limit := bound
				if long <= DefaultThreshold {
					limit += DefaultThreshold/2 - minHedge // such a short stall may count as normal latency
				}
				for i := range 12 {
					m.load(5*time.Millisecond, 300*time.Millisecond)
					hang := m.stall.Hang(onData, vfstest.Before)
					if worst := m.load(5*time.Millisecond, long); worst > limit {
						t.Errorf("stall %d: the worst write took %v, want at most %v", i+1, worst, limit)
					}
					hang.Release()
					if worst := m.load(5*time.Millisecond, 3*time.Second); worst > limit {
						t.Errorf("after stall %d the worst write took %v, want at most %v", i+1, worst, limit)
					}
				}
			})
		})
	}
}

// Neither a disk that always takes 45 ms nor a large batch at normal throughput counts as late.
//
// It fails if H ignores the size of a write, or is fixed at 10 ms.
func TestSlowDisk(t *testing.T) {
	t.Run("45 ms", func(t *testing.T) {
		inBubble(t, func(t *testing.T, m *machine) {
			// The disk is slow from the start. Operations run one at a time, so only the first few, which have no
			// measurements yet, can be hedged.
			m.slow(func(op vfstest.Op) time.Duration {
				if op.Kind == vfstest.SyncData && within(op.Path, walDir) {
					return 45 * time.Millisecond
				}
				return 0
			})
			m.load(50*time.Millisecond, 10*time.Second)
			before := m.log.Status().Hedges
			m.load(50*time.Millisecond, time.Minute)
			if s := m.log.Status(); s.Hedges != before || s.Switches != 0 || s.EpochOpen || before > 3 {
				t.Errorf("%d hedges before: %+v", before, s)
			}
		})
	})
	t.Run("large batches", func(t *testing.T) {
		inBubble(t, func(t *testing.T, m *machine) {
			const rate = 64 << 20 // bytes per second
			m.slow(func(op vfstest.Op) time.Duration {
				switch {
				case op.Kind == vfstest.Write && within(op.Path, walDir):
					return time.Duration(op.Len) * time.Second / rate
				case op.Kind == vfstest.SyncData:
					return dataSync
				}
				return 0
			})
			big := make([]byte, 1<<20)
			for i := range uint64(7) {
				m.append(i+1, 1, string(big))
				time.Sleep(10 * time.Millisecond)
			}
			if s := m.log.Status(); s.Hedges != 0 || s.Switches != 0 {
				t.Errorf("%+v", s)
			}
		}, func(c *Config) {
			c.JournalFileSize, c.JournalBudget = 2<<20, 16<<20
		})
	})
}

// TestCompactionIsNotLate checks that a slow compaction delays operations without causing a hedge. A hung compaction
// causes a failover once a write waits for it, and counts towards MaxSync even if no caller waits.
//
// If lateLocked ignores background work, there are 30 hedges.
func TestCompactionIsNotLate(t *testing.T) {
	slowMeta := func(m *machine, d time.Duration) {
		m.slow(func(op vfstest.Op) time.Duration {
			switch {
			case op.Kind == vfstest.SyncData && within(op.Path, walDir+"/wal-meta.json.new"):
				return d
			case op.Kind&vfstest.Syncs != 0:
				return dataSync
			}
			return 0
		})
	}
	t.Run("slow", func(t *testing.T) {
		inBubble(t, func(t *testing.T, m *machine) {
			for i := range uint64(400) {
				m.append(i+1, 1, "x")
			}
			slowMeta(m, 20*time.Millisecond)
			if err := m.log.DeleteRange(1, 390); err != nil {
				t.Fatal(err)
			}
			m.load(5*time.Millisecond, 2*time.Second)
			if s := m.log.Status(); s.Hedges != 0 || s.Switches != 0 {
				t.Errorf("%+v", s)
			}
		}, func(c *Config) { c.CompactionPiece = 8 })
	})
	t.Run("hangs", func(t *testing.T) {
		inBubble(t, func(t *testing.T, m *machine) {
			for i := range uint64(40) {
				m.append(i+1, 1, "x")
			}
			m.stall.Hang(onData, vfstest.Before)
			if err := m.log.DeleteRange(1, 30); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if s := m.log.Status(); s.EpochOpen || s.Switches != 0 || s.Stalled != 0 || s.Hung < time.Second {
				t.Errorf("unexpected status with no waiting operation: %+v", s)
			}
			if worst := m.load(5*time.Millisecond, time.Second); worst > bound {
				t.Errorf("a write after the hung compaction took %v", worst)
			}
			time.Sleep(DefaultMaxSync)
			select {
			case err := <-m.fatal:
				t.Log(err)
			default:
				t.Error("MaxSync has passed without Fatal")
			}
		})
	})
}

// TestSharedSide runs five logs on one side disk. While one primary hangs under load, the other logs
// are unaffected. When all primaries hang, each log is as fast as the side disk.
//
// It fails if the writer syncs all files of a journal instead of those that it wrote to.
func TestSharedSide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem(sideRoot)
		stall := vfstest.NewStall(mem)
		stall.Latency = normalSpeed
		side, err := OpenSide(t.Context(), stall, sideRoot)
		if err != nil {
			t.Fatal(err)
		}
		const logs = 5
		var ms [logs]*machine
		for i := range ms {
			dir := fmt.Sprintf("/data%d", i)
			if err := mem.MkdirAll(dir + "/wal"); err != nil {
				t.Fatal(err)
			}
			m := newMachine(t, mem)
			m.fs, m.stall, m.side = stall, stall, side
			cfg := m.config()
			cfg.Dir, cfg.Store = dir, fmt.Sprint("s", i)
			cfg.Open = func() (Store, error) { return vfstest.OpenWAL(stall, dir+"/wal", m.segment) }
			if m.log, err = Open(t.Context(), cfg); err != nil {
				t.Fatal(err)
			}
			ms[i] = m
		}
		run := func(long time.Duration) (worst [logs]time.Duration) {
			var wg sync.WaitGroup
			for i, m := range ms {
				wg.Go(func() { worst[i] = m.load(5*time.Millisecond, long) })
			}
			wg.Wait()
			return worst
		}
		one := stall.Hang(vfstest.Match{Kind: vfstest.Disk, Under: "/data0"}, vfstest.Before)
		for i, worst := range run(10 * time.Second) {
			if limit := dataSync * 2; i > 0 && worst > limit {
				t.Errorf("log %d, whose primary is healthy: %v", i, worst)
			} else if worst > bound {
				t.Errorf("log %d: %v", i, worst)
			}
		}
		hangs := []*vfstest.Hang{one}
		for i := 1; i < logs; i++ {
			hangs = append(hangs, stall.Hang(vfstest.Match{Kind: vfstest.Disk, Under: fmt.Sprintf("/data%d", i)}, vfstest.Before))
		}
		for i, worst := range run(10 * time.Second) {
			// A write waits for the batch in progress and for its own, each with one sync per log.
			if limit := minHedge + 2*logs*sideSync + time.Millisecond; worst > limit {
				t.Errorf("log %d, with all primaries hanging: %v, want at most %v", i, worst, limit)
			}
		}
		for _, h := range hangs {
			h.Release()
		}
		for _, m := range ms {
			if err := m.log.Close(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if err := side.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
