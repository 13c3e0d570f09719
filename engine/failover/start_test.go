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

// TestStart: points 8 and 9. A machine that was well, or was failed over when its power
// was cut, starts with something wrong: where acknowledged writes may be out of reach it
// refuses, in time, and says what to do; elsewhere it starts and says what it lacks.
//
// Seen to fail with openArmed left out, and with no look at what is behind the end of a chain.
func TestStart(t *testing.T) {
	var other *memLocks
	for name, tc := range map[string]struct {
		over  bool // failed over at the power cut, not stopped well
		wrong func(t *testing.T, m *machine)
		err   error    // of Open; nil: it starts
		says  []string // in the error, or in the side's status
	}{
		"nothing wrong, failed over": {over: true},
		"nothing wrong, stopped":     {},
		"the primary hangs": {
			wrong: func(_ *testing.T, m *machine) { m.stall.Hang(onData, vfstest.Before) },
			err:   ErrHung, says: []string{dataDir},
		},
		"the armed side hangs": {
			over: true, wrong: func(_ *testing.T, m *machine) {
				m.stall.Hang(vfstest.Match{Kind: vfstest.Any, Under: sidePut}, vfstest.Before)
			},
			err: ErrHung, says: []string{"side journal", sidePut},
		},
		"a side hangs that is not needed": {
			wrong: func(_ *testing.T, m *machine) {
				m.stall.Hang(vfstest.Match{Kind: vfstest.Any, Under: sidePut}, vfstest.Before)
			},
			says: []string{sidePut, "not responded"},
		},
		"the armed side is missing": {
			over: true, wrong: func(t *testing.T, m *machine) { removeAll(t, m.mem, journalDir) },
			err: ErrSideMissing, says: []string{journalDir, dataDir, "Mount the side disk", "start with an empty one", "votes and acknowledged writes may be lost"},
		},
		"the armed side is a disk that was this log's before": {
			over: true, wrong: otherDisk,
			err: ErrSideMissing, says: []string{journalDir, dataDir, "a former side disk", "Mount the side disk", "start with an empty one"},
		},
		"a side that is not needed is a disk that was this log's before": {wrong: otherDisk},
		"a side is missing that is not needed": {
			wrong: func(t *testing.T, m *machine) { removeAll(t, m.mem, journalDir) },
		},
		"the armed side is not configured": {
			over: true, wrong: func(_ *testing.T, m *machine) { m.change = append(m.change, func(c *Config) { c.Side = nil }) },
			err: ErrSideUnknown, says: []string{sidePut, "prev_path"},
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
				m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Changes | vfstest.Lock | vfstest.OpenReadWrite, Under: sidePut}, Err: syscall.EROFS})
			},
			err: ErrSideUnusable, says: []string{"read-only", "Mount it read-write"},
		},
		"a side that is not needed is read-only": {
			wrong: func(_ *testing.T, m *machine) {
				m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Changes | vfstest.Lock | vfstest.OpenReadWrite, Under: sidePut}, Err: syscall.EROFS})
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
			err: ErrDamaged, says: []string{"was durable", "Restore the side disk"},
		},
		"the fence is gone, and a side armed": {
			over: true, wrong: func(t *testing.T, m *machine) { removeFile(t, m.mem, dataDir+"/"+fenceName) },
			err: ErrDamaged, says: []string{"fence", "start with an empty one"},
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
						t.Errorf("%q does not say %q", says, part)
					}
				}
				if other != nil {
					other.release(t)
				}
				if err != nil {
					m.stall.Release()
					time.Sleep(time.Minute) // what Open left behind ends
					synctest.Wait()
					if err := m.side.Close(t.Context()); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// TestSideComesBack: rule 8. A side that hangs or fails while no epoch is open is disarmed on
// the primary, so that a start does not want it; armed again when it is well.
//
// Seen to fail with an armer that looks away.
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
				m.load(5*time.Millisecond, time.Second) // nobody minds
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

// TestSideUnplugged: a side disk is unplugged, and another is mounted in its place. Nothing of
// the first is kept open, and what is acknowledged afterwards is found on the second.
//
// Seen to fail with a tend that keeps the journal of a side that fails: it is locked still.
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
			t.Errorf("%d were acknowledged; found are %d, %v", last, got, err)
		}
	})
}

// otherDisk mounts a disk on the side that was armed for the same log at another time.
func otherDisk(t *testing.T, m *machine) {
	t.Helper()
	rec, err := readRecord(m.mem, dataDir)
	if err != nil {
		t.Fatal(err)
	}
	removeAll(t, m.mem, journalDir)
	id := Identity{Cluster: "c", Node: "a", Store: "s", Partition: "default", Log: rec.Log}
	j, _, err := openJournal(m.mem, journalDir, id, 64<<10, initialFiles, func() {})
	if err != nil {
		t.Fatal(err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestSideSwapped: the side is well, and its path leads to another disk, as after an unmount
// by hand that leaves open files alone. The log lets go of the one that it has open, and what is acknowledged
// afterwards is found where the path leads.
//
// Seen to fail with a prober that does not look: what was acknowledged is on a disk that is
// mounted nowhere.
func TestSideSwapped(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		time.Sleep(time.Second) // its files are made
		before, err := readRecord(m.mem, dataDir)
		if err != nil {
			t.Fatal(err)
		}
		removeAll(t, m.mem, journalDir)
		removeFile(t, m.mem, sidePut+"/side/"+probeName)
		m.until("the side to be disarmed", func(s Status) bool { return !s.Sides[0].Armed && s.Sides[0].Err != "" })
		m.until("the side to be armed", healthy)
		after, err := readRecord(m.mem, dataDir)
		if err != nil || after.Journals[sidePut] == before.Journals[sidePut] {
			t.Errorf("armed with the journal of before: %v, %v, %v", before, after, err)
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
			t.Errorf("%d were acknowledged; found are %d, %v", last, got, err)
		}
	})
}

// TestSideSwappedWhileFailedOver: what is acknowledged is on a disk that is mounted nowhere, until
// the primary has it. The status says so all the while, writes go on, and afterwards the disk that is mounted is armed.
//
// Seen to fail with a status that asks the prober alone: it is content with the new disk.
func TestSideSwappedWhileFailedOver(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		m.load(5*time.Millisecond, time.Second)
		removeAll(t, m.mem, journalDir)
		removeFile(t, m.mem, sidePut+"/side/"+probeName)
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

// TestSideHangsWhileFailedOver: with the primary well again and the side hanging, nobody waits for
// the side for longer than the threshold.
//
// Seen to fail with an epoch that only a healthy side can end, and no fence for those who wait.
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

// TestBudget: rule 9. At 80 % there is an alarm, at 100 % the side counts as stalled: a
// leader's append ends with ErrStalled and memory grows no more.
//
// Seen to fail with sideDownLocked blind to the budget: the append hung.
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

// TestSideChanges: point 19. The side is changed, taken away and given back: each time
// what the old one has is drained by prev_path before anything else, and then it is not wanted any more.
//
// Seen to fail with a record that is not written once a side is drained.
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
		// To another side.
		m.powerCut(vfstest.LoseAll())
		second := AwaitSide(m.fs, "/other")
		m.change = append(m.change, func(c *Config) { c.Side, c.Previous = second, []string{sidePut} })
		m.start()
		m.wantLog(want...)
		rec, err := readRecord(m.mem, dataDir)
		if diff := cmp.Diff([]string{"/other"}, rec.Armed); diff != "" || err != nil {
			t.Errorf("%v, armed (-want +got):\n%s", err, diff)
		}
		m.stall.Hang(onData, vfstest.Before)
		add()
		// Disabled.
		m.powerCut(vfstest.LoseAll())
		m.change = append(m.change, func(c *Config) { c.Side, c.Previous = nil, []string{"/other", sidePut} })
		m.start()
		m.wantLog(want...)
		add()
		if rec, err := readRecord(m.mem, dataDir); len(rec.Armed) > 0 || err != nil {
			t.Errorf("armed: %v, %v", rec.Armed, err)
		}
		// Back to the first, whose old journal is nothing any more.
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

// TestOpenSide: what OpenSide refuses, and how.
func TestOpenSide(t *testing.T) {
	for name, tc := range map[string]struct {
		wrong func(*vfstest.Faults, *vfstest.Stall)
		dir   string
		err   error
		says  string
	}{
		"well":      {dir: "/side/", err: nil},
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
		f.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Changes, Under: sidePut}, Err: err})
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

// memLocks is another process that holds a lock.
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

// removeAll leaves the lock's file, as an unmounted disk would not: it is no journal.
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

// TestProbeHalfMade: what a crash leaves of the probe file, of any length, is made whole.
//
// Seen to fail with an id that is read from a file too short for it.
func TestProbeHalfMade(t *testing.T) {
	for _, size := range []int{0, 8, probeID + 5} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, vfstest.NewMem(walDir, sidePut+"/side"))
			f, err := m.mem.Create(sidePut + "/side/" + probeName)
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
				t.Errorf("%d bytes: %d times another file system, %+v", size, n, m.log.Status())
			}
			m.shutdown()
		})
	}
}

// TestTwoProcessesProbe: nodes may share a side disk. What one writes to the probe file is no other
// file system to the other.
//
// Seen to fail with a look for what this process wrote last.
func TestTwoProcessesProbe(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		other := AwaitSide(m.fs, sidePut)
		for i := range uint64(5) {
			m.append(1+i, 1, "a")
			time.Sleep(probeIdle + probeIdle/3)
		}
		if a, b := m.side.mounts(), other.mounts(); a+b > 0 {
			t.Errorf("%d and %d times another file system", a, b)
		}
		if s := m.log.Status(); !healthy(s) {
			t.Errorf("%+v", s)
		}
		if err := other.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
