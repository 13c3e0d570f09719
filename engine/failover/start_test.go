// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// A machine that was stopped cleanly, or lost power while failed over, starts with a fault. If acknowledged writes may
// be unreachable, Open fails in time with an error that explains what to do. Otherwise it succeeds, and the status
// reports the fault.
//
// It fails without openArmed, or if the records after the end of a chain are not inspected.
func TestStart(t *testing.T) {
	var other *memLocks
	for name, tc := range map[string]struct {
		over  bool // lost power while failed over, instead of stopping cleanly
		wrong func(t *testing.T, m *machine)
		err   error    // expected error of Open
		says  []string // substrings of the error, or of the side disk's status
	}{
		"nothing wrong, failed over": {over: true},
		"nothing wrong, stopped":     {},
		"the primary hangs": {
			wrong: func(_ *testing.T, m *machine) { m.stall.Hang(onData, vfstest.Before) },
			err:   ErrHung, says: []string{dataDir},
		},
		"the armed side hangs": {
			over: true, wrong: func(_ *testing.T, m *machine) {
				m.stall.Hang(vfstest.Match{Kind: vfstest.Any, Under: sideRoot}, vfstest.Before)
			},
			err: ErrHung, says: []string{"side journal", sideRoot},
		},
		"a side hangs that is not needed": {
			wrong: func(_ *testing.T, m *machine) {
				m.stall.Hang(vfstest.Match{Kind: vfstest.Any, Under: sideRoot}, vfstest.Before)
			},
			says: []string{sideRoot, "not responded"},
		},
		"the armed side is missing": {
			over: true, wrong: func(t *testing.T, m *machine) { removeAll(t, m.mem, journalDir) },
			err: ErrSideMissing, says: []string{journalDir, dataDir, "Mount the side disk", "accept-journal-loss", "votes and acknowledged writes may be lost"},
		},
		"the armed side is a disk that was this log's before": {
			over: true, wrong: otherDisk,
			err: ErrSideMissing, says: []string{journalDir, dataDir, "a former side disk", "Mount the side disk", "accept-journal-loss"},
		},
		"a side that is not needed is a disk that was this log's before": {wrong: otherDisk},
		"a side is missing that is not needed": {
			wrong: func(t *testing.T, m *machine) { removeAll(t, m.mem, journalDir) },
		},
		"the armed side is not configured": {
			over: true, wrong: func(_ *testing.T, m *machine) { m.change = append(m.change, func(c *Config) { c.Side = nil }) },
			err: ErrSideUnknown, says: []string{sideRoot, "prev_path"},
		},
		"the armed side is another log's": {
			over: true, wrong: func(_ *testing.T, m *machine) { m.change = append(m.change, func(c *Config) { c.Node = "b" }) },
			err: ErrForeignJournal, says: []string{"Node:a", "Node:b"},
		},
		"a side that is not needed is another log's": {
			wrong: func(_ *testing.T, m *machine) { m.change = append(m.change, func(c *Config) { c.Node = "b" }) },
			says:  []string{"another log", "Node:a", "Node:b"},
		},
		"the armed side is shared": {
			over: true, wrong: func(t *testing.T, m *machine) { other = lockIn(t, m.mem) },
			err: vfs.ErrLocked, says: []string{journalDir, "share a side directory"},
		},
		"the armed side is read-only": {
			over: true, wrong: func(_ *testing.T, m *machine) {
				m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Changes | vfstest.Lock | vfstest.OpenReadWrite, Under: sideRoot}, Err: syscall.EROFS})
			},
			err: ErrSideUnusable, says: []string{"read-only", "Mount it read-write"},
		},
		"a side that is not needed is read-only": {
			wrong: func(_ *testing.T, m *machine) {
				m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Changes | vfstest.Lock | vfstest.OpenReadWrite, Under: sideRoot}, Err: syscall.EROFS})
			},
			says: []string{"read-only", "Mount it read-write"},
		},
		"a journal file of an armed side is damaged": {
			over: true, wrong: func(t *testing.T, m *machine) { overwrite(t, m.mem, journalPath(journalDir, 1), 0, make([]byte, 64)) },
			err: ErrDamaged, says: []string{journalDir},
		},
		"a record that was durable cannot be read": {
			over: true, wrong: func(t *testing.T, m *machine) {
				overwrite(t, m.mem, journalPath(journalDir, 1), journalStart, make([]byte, 16))
			},
			err: ErrDamaged, says: []string{"was durable", "one of the disks has lost writes", "accept-journal-loss"},
		},
		"the fence is gone, and a side armed": {
			over: true, wrong: func(t *testing.T, m *machine) { removeFile(t, m.mem, dataDir+"/"+fenceName) },
			err: ErrDamaged, says: []string{"fence", "a side disk is armed"},
		},
		"the primary is locked": {
			wrong: func(t *testing.T, m *machine) {
				if _, err := m.mem.Lock(dataDir + "/" + lockName); err != nil {
					t.Fatal(err)
				}
			},
			err: vfs.ErrLocked, says: []string{dataDir},
		},
	} {
		t.Run(name, func(t *testing.T) {
			other = nil
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				want := []string{"1:a"}
				if tc.over {
					m.stall.Hang(onData, vfstest.Before)
					for i := range uint64(5) {
						m.append(2+i, 1, "b")
						want = append(want, fmt.Sprintf("%d:b", 2+i))
					}
				} else {
					m.stop()
					m.log = nil
				}
				if tc.over {
					m.powerCut(vfstest.LoseAll())
				} else {
					m.use(m.mem.CrashClone(vfstest.LoseAll()))
				}
				if tc.wrong != nil {
					tc.wrong(t, m)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				err := m.open(ctx)
				if !errors.Is(err, tc.err) {
					t.Fatalf("error %v, want %v", err, tc.err)
				}
				says := ""
				if err != nil {
					says = err.Error()
				} else {
					m.wantLog(want...)
					if says = m.log.Status().Sides[0].Err; says == "" && len(tc.says) > 0 {
						t.Errorf("%+v", m.log.Status())
					}
				}
				t.Log(says)
				for _, part := range tc.says {
					if !strings.Contains(says, part) {
						t.Errorf("%q does not contain %q", says, part)
					}
				}
				if other != nil {
					other.release(t)
				}
				if err != nil {
					m.stall.Release()
					synctest.Sleep(time.Minute) // let the goroutines that Open abandoned exit
					if err := m.side.Close(t.Context()); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// TestSideComesBack checks rule 8. A side disk that hangs or fails while no epoch is open is disarmed in the primary's
// record, so that a restart does not require it. It is armed again when it recovers.
//
// It fails if the armer ignores the side disk's health.
func TestSideComesBack(t *testing.T) {
	for name, wrong := range map[string]func(m *machine) func(){
		"hangs": func(m *machine) func() { return m.stall.Hang(onSide, vfstest.Before).Release },
		"fails": func(m *machine) func() {
			return m.faults.Add(vfstest.Fault{Match: onSide, Err: syscall.EIO}).Remove
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				right := wrong(m)
				m.until("the side to be disarmed", func(s Status) bool { return !s.Sides[0].Armed && s.Sides[0].Err != "" })
				time.Sleep(time.Second)
				rec, err := readRecord(m.mem, dataDir)
				if err != nil || len(rec.Armed) > 0 {
					t.Errorf("the record says %+v, %v", rec, err)
				}
				m.load(5*time.Millisecond, time.Second) // writes are unaffected
				right()
				m.until("the side to be armed", healthy)
				m.stall.Hang(onData, vfstest.Before)
				if worst := m.load(5*time.Millisecond, time.Second); worst > bound {
					t.Errorf("the worst write took %v", worst)
				}
			})
		})
	}
}

// TestSideUnplugged replaces an unplugged side disk with another one. No file of the first stays open, and later
// acknowledged writes are recovered from the second.
//
// It fails if the journal of a failing side disk is kept open, because it is then still locked.
func TestSideUnplugged(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		gone := m.faults.Add(vfstest.Fault{Match: onSide, Err: syscall.EIO})
		m.until("the side to be disarmed", func(s Status) bool { return !s.Sides[0].Armed && s.Sides[0].Err != "" })
		m.until("its journal to be closed", func(Status) bool {
			lock, err := m.mem.Lock(journalDir + "/LOCK")
			return err == nil && lock.Close() == nil
		})
		names, err := m.mem.List(journalDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if err := m.mem.Remove(journalDir + "/" + name); err != nil {
				t.Fatal(err)
			}
		}
		gone.Remove()
		m.until("the side to be armed", healthy)
		m.stall.Hang(onData, vfstest.Before)
		if worst := m.load(5*time.Millisecond, time.Second); worst > bound {
			t.Errorf("the worst write took %v", worst)
		}
		last, err := m.log.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		m.restart(vfstest.LoseAll())
		if got, err := m.log.LastIndex(); err != nil || got < last {
			t.Errorf("%d entries were acknowledged, but %d were recovered: %v", last, got, err)
		}
	})
}

// otherDisk mounts a side disk that was armed for the same log at another time.
func otherDisk(t *testing.T, m *machine) {
	t.Helper()
	rec, err := readRecord(m.mem, dataDir)
	if err != nil {
		t.Fatal(err)
	}
	removeAll(t, m.mem, journalDir)
	id := Identity{Cluster: "c", Node: "a", Store: "s", Partition: "default", Log: rec.Log}
	j, _, err := openJournal(m.mem, journalDir, id, 64<<10, initialFiles, false, func() {})
	if err != nil {
		t.Fatal(err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestSideSwapped makes the path of a healthy side disk lead to another disk, as after a lazy unmount that leaves open
// files usable. The log closes the old disk's files, and later acknowledged writes are recovered from the new disk.
//
// If the prober does not check the path, acknowledged writes go to a disk that is no longer mounted.
func TestSideSwapped(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		time.Sleep(time.Second) // let the journal files be allocated
		before, err := readRecord(m.mem, dataDir)
		if err != nil {
			t.Fatal(err)
		}
		removeAll(t, m.mem, journalDir)
		removeFile(t, m.mem, sideRoot+"/side/"+probeName)
		m.until("the side to be disarmed", func(s Status) bool { return !s.Sides[0].Armed && s.Sides[0].Err != "" })
		m.until("the side to be armed", healthy)
		after, err := readRecord(m.mem, dataDir)
		if err != nil || after.Journals[sideRoot] == before.Journals[sideRoot] {
			t.Errorf("armed with the old journal: %v, %v, %v", before, after, err)
		}
		m.stall.Hang(onData, vfstest.Before)
		if worst := m.load(5*time.Millisecond, time.Second); worst > bound {
			t.Errorf("the worst write took %v", worst)
		}
		last, err := m.log.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		m.restart(vfstest.LoseAll())
		if got, err := m.log.LastIndex(); err != nil || got < last {
			t.Errorf("%d entries were acknowledged, but %d were recovered: %v", last, got, err)
		}
	})
}

// TestSideSwappedWhileFailedOver swaps the side disk during a failover, so that acknowledged writes are on an unmounted
// disk until the primary has them. The status reports this, writes continue, and the new disk is armed afterwards.
//
// It fails if the status relies only on the prober, which finds the new disk healthy.
func TestSideSwappedWhileFailedOver(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		m.load(5*time.Millisecond, time.Second)
		removeAll(t, m.mem, journalDir)
		removeFile(t, m.mem, sideRoot+"/side/"+probeName)
		m.load(5*time.Millisecond, 10*time.Second)
		if s := m.log.Status().Sides[0]; s.Healthy || !strings.Contains(s.Err, "requires the previous file system") {
			t.Errorf("%+v", s)
		}
		data.Release()
		m.until("the side to be armed", healthy)
		rec, err := readRecord(m.mem, dataDir)
		names, listErr := m.mem.List(journalDir)
		if err != nil || listErr != nil || len(rec.Armed) != 1 || len(names) < initialFiles {
			t.Errorf("%+v, %v; %v, %v", rec, err, names, listErr)
		}
	})
}

// TestSideHangsWhileFailedOver hangs the side disk after the primary has recovered. No write may wait longer than the
// threshold.
//
// It fails if only a healthy side disk can close an epoch and no fence is written for waiting operations.
func TestSideHangsWhileFailedOver(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		m.load(5*time.Millisecond, time.Second)
		data.Release()
		m.until("the primary to catch up", drained)
		m.stall.Hang(onSide, vfstest.Before)
		if worst := m.load(5*time.Millisecond, 5*time.Second); worst > DefaultThreshold {
			t.Errorf("the worst write took %v", worst)
		}
	})
}

// TestBudget checks rule 9. At 80% of the budget the alarm is raised. At 100% the side disk counts as stalled: a
// leader's append fails with ErrStalled, and memory stops growing.
//
// If sideDownLocked ignores the budget, the append hangs.
func TestBudget(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		data := m.stall.Hang(onData, vfstest.Before)
		alarm := 0
		var err error
		last := uint64(0)
		for err == nil {
			last++
			err = m.try(last, 1, string(make([]byte, 10<<10)))
			if s := m.log.Status(); alarm == 0 && s.Budget.Alarm {
				alarm = int(100 * s.Budget.Used / s.Budget.Bytes)
			}
		}
		if !errors.Is(err, ErrStalled) || alarm < 80 || alarm > 90 {
			t.Errorf("alarm at %d %%; %v", alarm, err)
		}
		s := m.log.Status()
		if s.Bytes > 11<<20/10 || s.Off == "" || s.Sides[0].Free > s.Budget.Bytes/5 {
			t.Errorf("%+v", s)
		}
		data.Release()
		m.until("the primary", healthy)
		m.append(last, 2, "x")
	}, func(c *Config) { c.Leader = func() bool { return true } })
}

// The side disk is replaced, removed and added again. Each time, the old one is first drained through prev_path, and is
// no longer required afterwards.
//
// It fails if the record is not rewritten after a side disk is drained.
func TestSideChanges(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		var want []string
		add := func() {
			i := uint64(len(want) + 1)
			m.append(i, 1, "x")
			want = append(want, fmt.Sprintf("%d:x", i))
		}
		if err := m.mem.MkdirAll("/other"); err != nil {
			t.Fatal(err)
		}
		add()
		m.stall.Hang(onData, vfstest.Before)
		add()
		// Switch to another side disk.
		m.powerCut(vfstest.LoseAll())
		second := AwaitSide(m.fs, "/other")
		m.change = append(m.change, func(c *Config) { c.Side, c.Previous = second, []string{sideRoot} })
		m.start()
		m.wantLog(want...)
		rec, err := readRecord(m.mem, dataDir)
		if diff := cmp.Diff([]string{"/other"}, rec.Armed); diff != "" || err != nil {
			t.Errorf("%v, armed (-want +got):\n%s", err, diff)
		}
		m.stall.Hang(onData, vfstest.Before)
		add()
		// Disable failover.
		m.powerCut(vfstest.LoseAll())
		m.change = append(m.change, func(c *Config) { c.Side, c.Previous = nil, []string{"/other", sideRoot} })
		m.start()
		m.wantLog(want...)
		add()
		if rec, err := readRecord(m.mem, dataDir); len(rec.Armed) > 0 || err != nil {
			t.Errorf("armed: %v, %v", rec.Armed, err)
		}
		// Return to the first side disk, whose old journal is obsolete.
		m.stop()
		m.change = m.change[:0]
		m.start()
		m.until("the side", healthy)
		m.stall.Hang(onData, vfstest.Before)
		add()
		m.restart(vfstest.LoseAll())
		m.wantLog(want...)
		m.dead = append(m.dead, func() {
			if err := second.Close(context.Background()); err != nil {
				t.Error(err)
			}
		})
	})
}

// TestOpenSide checks the errors of OpenSide.
func TestOpenSide(t *testing.T) {
	for name, tc := range map[string]struct {
		wrong func(*vfstest.Faults, *vfstest.Stall)
		dir   string
		err   error
		says  string
	}{
		"healthy":   {dir: "/side/", err: nil},
		"missing":   {dir: "/nowhere", err: ErrSideUnusable, says: "Mount the side disk"},
		"hanging":   {dir: "/side", err: ErrHung, says: "/side", wrong: func(_ *vfstest.Faults, s *vfstest.Stall) { s.Hang(onSide, vfstest.Before) }},
		"read-only": {dir: "/side", err: ErrSideUnusable, says: "Mount it read-write", wrong: fails(syscall.EROFS)},
		"not ours":  {dir: "/side", err: ErrSideUnusable, says: "owner", wrong: fails(syscall.EACCES)},
		"full":      {dir: "/side", err: ErrSideUnusable, says: "Free up space", wrong: fails(syscall.ENOSPC)},
		"failing":   {dir: "/side", err: syscall.EIO, says: "/side", wrong: fails(syscall.EIO)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				faults := vfstest.NewFaults(vfstest.NewMem("/side"))
				stall := vfstest.NewStall(faults)
				if tc.wrong != nil {
					tc.wrong(faults, stall)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				s, err := OpenSide(ctx, stall, tc.dir)
				if !errors.Is(err, tc.err) || err != nil && !strings.Contains(err.Error(), tc.says) {
					t.Errorf("%v, want %v saying %q", err, tc.err, tc.says)
				}
				stall.Release()
				if s != nil {
					if err := s.Close(ctx); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

func fails(err error) func(*vfstest.Faults, *vfstest.Stall) {
	return func(f *vfstest.Faults, _ *vfstest.Stall) {
		f.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Changes, Under: sideRoot}, Err: err})
	}
}

func TestValidateSide(t *testing.T) {
	for _, tc := range []struct {
		dir, side string
		ok        bool
	}{
		{"/mnt/a/raft", "/mnt/b", true},
		{"/mnt/a", "/mnt/ab", true},
		{"/mnt/a", "/mnt/a", false},
		{"/mnt/a", "/mnt/a/", false},
		{"/mnt/a", "/mnt/a/side", false},
		{"/mnt/a/raft", "/mnt/a", false},
		{"/mnt/a/raft", "/mnt/x/../a", false},
	} {
		err := ValidateSide(tc.dir, tc.side)
		if ok := err == nil; ok != tc.ok || !ok && !errors.Is(err, ErrSidePath) {
			t.Errorf("store %s, side %s: %v", tc.dir, tc.side, err)
		}
	}
}

// memLocks simulates another process that holds a lock.
type memLocks struct{ release func(*testing.T) }

func lockIn(t *testing.T, m *vfstest.Mem) *memLocks {
	t.Helper()
	lock, err := m.Lock(journalDir + "/LOCK")
	if err != nil {
		t.Fatal(err)
	}
	return &memLocks{func(t *testing.T) {
		if err := lock.Close(); err != nil {
			t.Error(err)
		}
	}}
}

func removeFile(t *testing.T, m *vfstest.Mem, path string) {
	t.Helper()
	if err := m.Remove(path); err != nil {
		t.Fatal(err)
	}
}

// removeAll removes all files in dir except LOCK, which is not a journal file. A real unmount would hide that file too.
func removeAll(t *testing.T, m *vfstest.Mem, dir string) {
	t.Helper()
	names, err := m.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if name != "LOCK" {
			removeFile(t, m, dir+"/"+name)
		}
	}
}

func overwrite(t *testing.T, m *vfstest.Mem, path string, off int64, data []byte) {
	t.Helper()
	f, err := m.OpenReadWrite(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(data, off); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.SyncData(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// TestProbeHalfMade checks that a probe file left incomplete by a crash is repaired, whatever its length.
//
// It fails if the ID is read from a file that is too short.
func TestProbeHalfMade(t *testing.T) {
	for _, size := range []int{0, 8, probeID + 5} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, vfstest.NewMem(walDir, sideRoot+"/side"))
			f, err := m.mem.Create(sideRoot + "/side/" + probeName)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
				t.Fatal(err)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
			m.start()
			m.append(1, 1, "a")
			m.until("the side to be armed", healthy)
			time.Sleep(time.Minute)
			if n := m.side.mounts(); n > 0 || !healthy(m.log.Status()) {
				t.Errorf("%d bytes: detected %d remounts, %+v", size, n, m.log.Status())
			}
			m.shutdown()
		})
	}
}

// TestTwoProcessesProbe checks that nodes can share a side disk: one process does not mistake the other's probe writes
// for a different file system.
//
// It fails if the prober expects to find its own last write.
func TestTwoProcessesProbe(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		other := AwaitSide(m.fs, sideRoot)
		for i := range uint64(5) {
			m.append(1+i, 1, "a")
			time.Sleep(probeIdle + probeIdle/3)
		}
		if a, b := m.side.mounts(), other.mounts(); a+b > 0 {
			t.Errorf("detected %d and %d remounts, want none", a, b)
		}
		if s := m.log.Status(); !healthy(s) {
			t.Errorf("%+v", s)
		}
		if err := other.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
