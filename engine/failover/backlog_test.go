// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const smallRoom = 200 << 10

// A smallPrimary holds twice as many entries of 1 KB as smallRoom.
type smallPrimary struct{ Store }

func (s smallPrimary) StoreLogs(entries []*raft.Log) error {
	first, last, err := bounds(s)
	if err != nil {
		return err
	}
	if int(last-first)+len(entries) > 2*smallRoom>>10 {
		return syscall.ENOSPC
	}
	return s.Store.StoreLogs(entries)
}

func smallDisk(c *Config) {
	c.Endure = func(_ context.Context, s Stall) bool { return s.Bridged || !s.NeedsRestart }
	outlasts(c)
	open := c.Open
	c.Room = func() int64 { return smallRoom }
	c.Open = func() (Store, error) {
		s, err := open()
		return smallPrimary{s}, err
	}
}

func awaitsSnapshot(s Status) bool { return s.AwaitsSnapshot }

func (m *machine) deleteRange(low, high uint64) {
	m.t.Helper()
	if err := m.log.DeleteRange(low, high); err != nil {
		m.t.Fatal(err)
	}
}

// However a stall ends, a backlog that does not fit stays readable and writable until a snapshot replaces it.
func TestSnapshotReplacesBacklog(t *testing.T) {
	for name, end := range map[string]func(m *machine){
		"the primary recovers": func(m *machine) { m.stall.Release() },
		"power failures": func(m *machine) {
			m.restart(vfstest.Tear(1))
			m.fillUp(5, time.Second)
			m.restart(vfstest.LoseAll())
		},
		"a clean stop": func(m *machine) {
			m.stall.Release()
			m.stop()
			m.start()
		},
		"a failed sync": func(m *machine) {
			m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, Err: syscall.EIO})
			_ = m.log.StoreAhead([]*raft.Log{entry(601, 1, kilobyte(601))}) // checked below
			time.Sleep(time.Second)
			m.stall.Release()
			m.stop()
			m.faults.Clear()
			m.start()
			m.wantFilled(601)
			m.restart(vfstest.LoseAll())
			m.wantFilled(601)
		},
		"failover is disabled": func(m *machine) {
			m.log.SetLimits(time.Hour, 0)
			m.stall.Release()
		},
		"the side disk is full": func(m *machine) {
			for i := uint64(601); m.log.Status().SideErr == ""; i++ {
				_ = m.log.StoreAhead([]*raft.Log{entry(i, 1, kilobyte(i))}) // the status shows a failure
				time.Sleep(5 * time.Millisecond)
			}
			m.stall.Release()
			if err := <-m.fatal; !errors.Is(err, ErrFailing) {
				m.t.Error(err)
			}
			m.restart(vfstest.KeepAll())
		},
	} {
		for _, installed := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/installed=", installed), func(t *testing.T) {
				inBubble(t, func(t *testing.T, m *machine) {
					m.fillUp(10, 5*time.Millisecond)
					m.stall.Hang(onData, vfstest.Before)
					m.fillUp(590, 5*time.Millisecond)
					end(m)
					m.until("the log to wait for a snapshot", awaitsSnapshot)
					last, _ := m.log.LastIndex()
					last = max(last, 600) + 1
					err := errors.Join(m.log.StoreAhead([]*raft.Log{entry(last, 1, kilobyte(last))}), m.log.AwaitDurable(last, after(time.Second)))
					if err != nil {
						t.Fatal(err)
					}
					m.wantFilled(last)
					if err := m.log.Scrub(t.Context(), unpaced); err != nil || m.log.Status().Memory > 2*longMemory {
						t.Errorf("%v, %+v", err, m.log.Status())
					}
					if installed { // a leader's snapshot replaces the whole log
						m.deleteRange(1, last)
						m.append(last+1, 1, "next")
					} else {
						m.append(last+1, 1, "next")
						m.deleteRange(1, last)
					}
					m.until("failback", healthy)
					m.restart(vfstest.LoseAll())
					m.wantLog(fmt.Sprint(last+1, ":next"))
				}, smallDisk)
			})
		}
	}
}

// The last adopted record is not mistaken for a torn write, because the next epoch proves that it was durable.
func TestGapAfterAdoptedRecords(t *testing.T) {
	const sum = 7
	_, err := chain([]run{
		{bytes: 1, epoch: 1, first: 1, last: 4, prev: sum},
		{bytes: 1, epoch: 2, first: 6, last: 6, prev: sum},
	}, sum, fence{})
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v", err)
	}
}

// TestCrashWithBacklog is TestCrashEverywhere for rules 21 to 23. Its histories also have snapshots and restarts, and
// hardly any backlog fits. Each power failure is recovered by adoption, and by a complete replay.
//
// It fails if skip leaves the primary's entries, if the fence always names the open epoch, or if records report the
// adopted ones as durable in their own epoch.
func TestCrashWithBacklog(t *testing.T) {
	seeds := uint64(6)
	if !tier.Has(tier.Long) {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { backlogStory(t, seed) })
		})
	}
}

func backlogStory(t *testing.T, seed uint64) {
	tiny := func(c *Config) {
		c.JournalFileSize, c.JournalBudget = crashJournal, 32*crashJournal
		c.MemoryBudget = 1
		c.Room = func() int64 { return 1500 }
		if seed%2 == 1 {
			c.Hedge = HedgeAtOnce
		}
	}
	m := newMachine(t, vfstest.NewMem(walDir, sideRoot), tiny)
	m.segment = crashSegment
	h := &history{images: []image{{first: 1}}}
	var covered uint64 // by a snapshot; guarded by h.mu
	var cuts []backlogCut
	start := func() {
		mem := m.mem
		m.faults.OnChange(func(step int, _ vfstest.Op) {
			h.mu.Lock()
			defer h.mu.Unlock()
			for _, policy := range []vfstest.Policy{vfstest.KeepAll(), vfstest.Tear(seed + uint64(step))} {
				cuts = append(cuts, backlogCut{mem.CrashClone(policy), slices.Clone(h.images[h.acked:]), covered})
			}
		})
		m.start()
	}
	rnd := rand.New(rand.NewPCG(seed, 5))
	term := uint64(1)
	write := func() {
		asRig, inFlight := &rig{t: t, log: m.log}, newInFlight()
		for range 3 { // submitted together, so that a write can lose a record and keep a later one
			next := h.now()
			text := fmt.Sprint(len(h.images), strings.Repeat("x", 600))
			next.logs = append(slices.Clone(next.logs), text)
			h.ahead(m.log, next, []*raft.Log{entry(uint64(len(next.logs)), term, text)})
		}
		if rnd.IntN(2) == 0 {
			term++
			h.set(asRig, term, inFlight)
		}
		h.append(asRig, rnd, term, len(h.images), inFlight) // may replace up to two entries
		inFlight.Wait()
		time.Sleep(150 * time.Millisecond)
	}
	snapshot := func(trailing int) {
		h.mu.Lock()
		covered = max(covered, uint64(max(len(h.now().logs)-trailing, 0)))
		h.mu.Unlock()
		m.deleteRange(1, covered)
	}
	start()
	write()
	m.stall.Hang(onData, vfstest.Moment(rnd.IntN(2)))
	write()
	write()
	for range 2 {
		for _, event := range rnd.Perm(3) {
			switch event {
			case 0:
				m.stall.Release()
			case 1:
				snapshot(1 + rnd.IntN(12))
			case 2:
				m.faults.OnChange(nil)
				m.powerCut(vfstest.Tear(seed))
				start()
			}
			write()
		}
	}
	snapshot(1)
	write()
	snapshot(1)
	m.until("the primary to catch up", drained)
	write()
	m.faults.OnChange(nil)
	m.shutdown()

	adoptions := 0
	for i, cut := range cuts {
		if cut.check(t, cut.mem.CrashClone(vfstest.KeepAll()), tiny).Pending > 0 {
			adoptions++
			cut.check(t, cut.mem, func(c *Config) { c.JournalFileSize = crashJournal })
		}
		if t.Failed() {
			t.Fatalf("at power failure %d of %d", i, len(cuts))
		}
	}
	if adoptions == 0 {
		t.Errorf("none of %d power failures led to an adoption", len(cuts))
	}
}

// A backlogCut is the state of the disks after a power failure.
type backlogCut struct {
	mem     *vfstest.Mem
	images  []image // one of which must be recovered
	covered uint64  // the entries up to here may be missing
}

// check starts a log on a copy of the disks, compares it with the images, and returns its status.
func (c backlogCut) check(t *testing.T, fsys vfs.FS, change func(*Config)) Status {
	t.Helper()
	m := &machine{fs: fsys, segment: crashSegment, change: []func(*Config){change}}
	if err := m.open(context.Background()); err != nil {
		t.Error(err)
		return Status{}
	}
	defer closeAll(t, m.log, m.side)
	got, err := imageOf(m.log)
	matches := func(want image) bool {
		if want.term != got.term || got.first > c.covered+1 {
			return false
		}
		if len(got.logs) == 0 {
			return uint64(len(want.logs)) <= c.covered
		}
		return slices.Equal(want.logs[min(int(got.first)-1, len(want.logs)):], got.logs)
	}
	if err != nil || !slices.ContainsFunc(c.images, matches) {
		logs := fmt.Sprintf("the log is %v, want one of %v", got, c.images)
		t.Errorf("%v: with a snapshot at %d, %s", err, c.covered, strings.ReplaceAll(logs, "x", ""))
	}
	return m.log.Status()
}
