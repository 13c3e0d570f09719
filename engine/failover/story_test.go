// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// policies are the kinds of power failure that the tests simulate.
var policies = []vfstest.Policy{vfstest.LoseAll(), vfstest.KeepAll(), vfstest.Tear(1), vfstest.Tear(2)}

// A hung append becomes durable before its call blocks, when the primary is released, or not at all before a power
// failure. Meanwhile the log fails over and replaces that entry. The result must be the same in each case.
//
// It fails if recovery replays nothing.
func TestHungAppendLands(t *testing.T) {
	for _, moment := range []vfstest.Moment{vfstest.Before, vfstest.After} {
		for _, end := range append([]vfstest.Policy{{}}, policies...) {
			t.Run(fmt.Sprintf("moment=%d end=%v", moment, end), func(t *testing.T) {
				inBubble(t, func(t *testing.T, m *machine) {
					m.append(1, 1, "a")
					hang := m.stall.Hang(onData, moment)
					m.append(2, 1, "hung")
					m.append(3, 1, "gone")
					if err := m.log.DeleteRange(2, 3); err != nil {
						t.Fatal(err)
					}
					m.append(2, 2, "b")
					m.until("the switch", failedOver)
					if end.String() == "" {
						hang.Release()
						m.until("failback", healthy)
						m.append(3, 2, "c")
						end = vfstest.LoseAll()
						m.wantLog("1:a", "2:b", "3:c")
						m.restart(end)
						m.wantLog("1:a", "2:b", "3:c")
						return
					}
					m.restart(end)
					m.wantLog("1:a", "2:b")
					m.append(3, 2, "c")
					m.restart(end)
					m.wantLog("1:a", "2:b", "3:c")
				})
			})
		}
	}
}

// While the primary hangs, a suffix with a high term is replaced by one with a lower term, as Figure 8 of the Raft
// paper allows. Then the power fails.
//
// If recovery replays nothing, the entry with the higher term reappears.
func TestFigure8(t *testing.T) {
	for _, end := range policies {
		t.Run(end.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				m.append(2, 4, "high, on the primary")
				m.stall.Hang(onData, vfstest.After)
				m.append(3, 4, "high, on the side")
				if err := m.log.DeleteRange(2, 3); err != nil {
					t.Fatal(err)
				}
				if err := m.log.StoreLogs([]*raft.Log{entry(2, 2, "low"), entry(3, 3, "low too")}); err != nil {
					t.Fatal(err)
				}
				m.restart(end)
				m.wantLog("1:a", "2:low", "3:low too")
				if s := m.log.Status(); s.Replayed == 0 {
					t.Errorf("nothing was replayed: %+v", s)
				}
			})
		})
	}
}

// A term and a vote that only the side disk has survive two power failures, so that the server cannot vote twice.
//
// It fails if Set is acknowledged as soon as the value is in memory.
func TestVoteOnTheSideAlone(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.stall.Hang(onData, vfstest.Before)
		if err := errors.Join(m.log.SetUint64([]byte("LastVoteTerm"), 7), m.log.Set([]byte("LastVoteCand"), []byte("b"))); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			m.restart(vfstest.LoseAll())
			term, err := m.log.GetUint64([]byte("LastVoteTerm"))
			vote, verr := m.log.Get([]byte("LastVoteCand"))
			if term != 7 || string(vote) != "b" || err != nil || verr != nil {
				t.Errorf("term %d, vote %q: %v, %v", term, vote, err, verr)
			}
		}
	})
}

// The fence that would close an epoch hangs, before or after it becomes durable, while more operations are journaled.
// Nothing is lost, and no operation waits for the fence.
//
// If a close is never canceled, the next append hangs with the fence.
func TestLateFence(t *testing.T) {
	for _, moment := range []vfstest.Moment{vfstest.Before, vfstest.After} {
		for _, end := range policies {
			t.Run(fmt.Sprintf("moment=%d end=%v", moment, end), func(t *testing.T) {
				inBubble(t, func(t *testing.T, m *machine) {
					var want []string
					next := uint64(0)
					add := func() {
						next++
						m.append(next, 1, "x")
						want = append(want, fmt.Sprintf("%d:x", next))
					}
					add()
					data := m.stall.Hang(onData, vfstest.Before)
					add()
					add()
					fence := m.stall.Hang(vfstest.Match{Kind: vfstest.SyncData, Name: fenceName}, moment)
					data.Release()
					// Append concurrently, so that batches span the end of the epoch.
					var wg sync.WaitGroup
					for range 4 {
						next++
						want = append(want, fmt.Sprintf("%d:x", next))
						e := entry(next, 1, "x")
						wg.Go(func() {
							begin := time.Now()
							if err := m.log.StoreLog(e); err != nil {
								t.Error(err)
							}
							if took := time.Since(begin); took > 3*bound {
								t.Errorf("an append took %v while the fence hung", took)
							}
						})
						synctest.Wait()
					}
					wg.Wait()
					for range 20 {
						add()
						time.Sleep(5 * time.Millisecond)
					}
					if worst := m.worst(); worst > 3*bound {
						t.Errorf("the slowest append took %v while the fence hung", worst)
					}
					if moment == vfstest.After {
						m.restart(end)
						m.wantLog(want...)
						return
					}
					fence.Release()
					m.until("failback", healthy)
					add()
					m.restart(end)
					m.wantLog(want...)
				})
			})
		}
	}
}

// TestClosingCanceled closes an epoch, so that unjournaled operations follow journaled ones, and hangs the fence
// between them. The primary must not have received both kinds in one batch, because the close is then canceled and the
// journal must continue without a gap.
//
// If batches extend past closeAt, the log panics, because the operations that the journal lacks are no longer in
// memory.
func TestClosingCanceled(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "b")
		m.append(3, 1, "c")
		m.log.SetLimits(time.Hour, 0) // the epoch closes with entry 3 as its last record
		done := make(chan error, 1)
		go func() { done <- m.try(4, 1, "d") }()
		synctest.Wait()
		m.stall.Hang(vfstest.Match{Kind: vfstest.SyncData, Name: fenceName}, vfstest.Before)
		m.log.mu.Lock()
		m.log.mu.fenced = time.Now() // so that only the fence that closes the epoch is due
		m.log.mu.Unlock()
		data.Release()
		time.Sleep(time.Second)
		m.log.SetLimits(DefaultThreshold, 0)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if s := m.log.Status(); s.Hung < time.Second {
			t.Errorf("the fence does not hang: %+v", s)
		}
		m.append(5, 1, "e")
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b", "3:c", "4:d", "5:e")
	})
}

// The side disk reverts to an earlier state, as after restoring a disk snapshot. Recovery must not erase what the
// primary has written since.
//
// It fails if recovery ignores the fence.
func TestSideFromAnOlderCopy(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		hang := m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "old")
		m.append(3, 1, "old")
		old := m.mem.CrashClone(vfstest.KeepAll())
		hang.Release()
		m.until("failback", healthy)
		if err := m.log.DeleteRange(2, 3); err != nil {
			t.Fatal(err)
		}
		m.append(2, 2, "new")
		m.powerCut(vfstest.LoseAll())
		copyDir(t, old, m.mem, journalDir)
		m.start()
		m.wantLog("1:a", "2:new")
	})
}

// copyDir copies the files in dir from one file system over those of the same name in another.
func copyDir(t *testing.T, from, to *vfstest.Mem, dir string) {
	t.Helper()
	names, err := from.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		b, err := readFile(from.Open, dir+"/"+name)
		if err != nil {
			t.Fatal(err)
		}
		f, err := to.OpenReadWrite(dir + "/" + name)
		if err != nil {
			continue
		}
		if _, err := f.WriteAt(b, 0); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.SyncData(), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// A large append has a longer hedge delay than the small operation after it. When the small one is late, both are
// journaled. Whichever disk completes first, a power failure immediately afterwards loses no acknowledged operation.
//
// Like TestModel, it fails if an epoch opens at the late operation.
func TestLaterOperationExpiresFirst(t *testing.T) {
	for _, wins := range []bool{false, true} {
		for _, end := range policies {
			t.Run(fmt.Sprintf("wins=%v end=%v", wins, end), func(t *testing.T) {
				inBubble(t, func(t *testing.T, m *machine) {
					hang := m.stall.Hang(onData, vfstest.Before)
					side := m.stall.Hang(vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, vfstest.Before)
					big := entry(1, 1, string(make([]byte, 2<<20)))
					var wg sync.WaitGroup
					wg.Go(func() {
						if err := m.log.StoreLog(big); err != nil {
							t.Error(err)
						}
					})
					synctest.Wait()
					wg.Go(func() {
						if err := m.log.SetUint64([]byte("CurrentTerm"), 9); err != nil {
							t.Error(err)
						}
					})
					side.Wait(1)
					if wins {
						hang.Release()
					} else {
						side.Release()
					}
					wg.Wait()
					m.stall.Release()
					m.restart(end)
					if last, _ := m.log.LastIndex(); last != 1 {
						t.Errorf("the log ends at %d", last)
					}
					if n, err := m.log.GetUint64([]byte("CurrentTerm")); n != 9 || err != nil {
						t.Errorf("term %d: %v", n, err)
					}
				}, func(c *Config) { c.JournalFileSize, c.JournalBudget = 4<<20, 16<<20 })
			})
		}
	}
}

// A snapshot is installed while the primary hangs: all entries are removed, and the log continues at a higher index. A
// user's restore does the same.
//
// It fails if recovery skips resets.
func TestSnapshotWhileFailedOver(t *testing.T) {
	for _, end := range append([]vfstest.Policy{{}}, policies...) {
		t.Run(end.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				for i := range uint64(10) {
					m.append(i+1, 1, "x")
				}
				hang := m.stall.Hang(onData, vfstest.Before)
				m.append(11, 1, "y")
				m.until("the switch", failedOver)
				if err := m.log.DeleteRange(1, 5); err != nil { // a compaction in between
					t.Fatal(err)
				}
				if err := m.log.DeleteRange(6, 11); err != nil {
					t.Fatal(err)
				}
				if first, _ := m.log.FirstIndex(); first != 0 {
					t.Errorf("first index %d of an empty log", first)
				}
				m.append(500, 3, "after the snapshot")
				if end.String() == "" {
					hang.Release()
					m.until("failback", healthy)
					end = vfstest.LoseAll()
				}
				m.restart(end)
				m.wantLog("500:after the snapshot")
				m.append(501, 3, "z")
			})
		})
	}
}
