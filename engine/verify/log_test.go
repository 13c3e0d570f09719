// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package verify

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// store appends entries one at a time.
func store(t *testing.T, l *Log, logs ...*raft.Log) {
	t.Helper()
	for _, e := range logs {
		if err := l.StoreLog(e); err != nil {
			t.Fatal(err)
		}
	}
}

// checkpoint stores a checkpoint at index i in a leader's Log, which fills it in.
func checkpoint(t *testing.T, l *Log, i, term uint64) *raft.Log {
	t.Helper()
	e := l.Checkpoint([]byte("no command"))
	e.Index, e.Term = i, term
	store(t, l, &e)
	return &e
}

// copies clones entries, as replication does.
func copies(logs ...*raft.Log) []*raft.Log {
	var out []*raft.Log
	for _, l := range logs {
		c := clone(*l)
		out = append(out, &c)
	}
	return out
}

// observation is the part of a Status that tests compare.
type observation struct {
	Last       string
	Start, End uint64
	Written    bool
	Entry      uint64
	Verified   uint64
	Skipped    map[Reason]uint64
}

func observe(l *Log) observation {
	st := l.Status()
	s := observation{Verified: st.Counters.RangesVerified, Skipped: st.Counters.Skipped}
	if r := st.Last; r != nil {
		s.Last, s.Start, s.End, s.Written, s.Entry = string(r.Result), r.Start, r.End, r.Written.Known, r.Entry
	}
	return s
}

func expect(t *testing.T, what string, l *Log, want observation) {
	t.Helper()
	synctest.Sleep(time.Minute) // virtual time; lets the reader finish
	if want.Skipped == nil {
		want.Skipped = map[Reason]uint64{}
	}
	if diff := cmp.Diff(want, observe(l)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func open(t *testing.T, d raft.LogStore, o Options) *Log {
	l := New(d, o)
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// TestTruncation checks that the sum follows a truncation, and that the next checkpoint covers the current entries
// since the previous checkpoint.
func TestTruncation(t *testing.T) {
	for _, monotonic := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			leader := open(t, newDisk(monotonic), Options{})
			follower := open(t, newDisk(monotonic), Options{})
			first := entries(2, 5, 1)
			store(t, leader, first...)
			c1 := checkpoint(t, leader, 5, 1)
			store(t, follower, copies(append(first, c1)...)...)
			expect(t, "before", follower, observation{Last: "ok", Start: 2, End: 5, Written: true, Verified: 1})

			// The follower has entries, and a checkpoint, of a leader of term 2.
			other := open(t, newDisk(monotonic), Options{})
			store(t, other, copies(append(first, c1)...)...)
			lost := entries(6, 9, 2)
			store(t, other, lost...)
			store(t, follower, copies(append(lost, checkpoint(t, other, 9, 2))...)...)
			expect(t, "a checkpoint that will be lost", follower, observation{Last: "ok", Start: 5, End: 9, Written: true, Verified: 2})
			if err := follower.DeleteRange(6, 9); err != nil {
				t.Fatal(err)
			}
			second := entries(6, 12, 3)
			store(t, leader, second...)
			store(t, follower, copies(append(second, checkpoint(t, leader, 12, 3))...)...)
			expect(t, "after", follower, observation{Last: "ok", Start: 5, End: 12, Written: true, Verified: 3})

			// The truncated server becomes the leader, and its sums are also correct.
			third := entries(13, 15, 4)
			store(t, follower, third...)
			c3 := checkpoint(t, follower, 15, 4)
			store(t, leader, copies(append(third, c3)...)...)
			expect(t, "under the next leader", leader, observation{Last: "ok", Start: 12, End: 15, Written: true, Verified: 3})
		})
	}
}

// TestOverwritten checks that overwriting an index in a store that is not monotonic truncates the sums from that index.
func TestOverwritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(false)
		l := open(t, d, Options{})
		store(t, l, entries(1, 9, 1)...)
		again := entries(4, 12, 2)
		store(t, l, again...)
		checkpoint(t, l, 12, 2)
		expect(t, "overwritten", l, observation{Last: "ok", Start: 1, End: 12, Written: true, Verified: 1})
	})
}

// TestRestart checks that after a restart, which loses the running sum, the read sum is compared only with the
// leader's. Entries that a restarted leader's checkpoints do not cover are counted.
func TestRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := open(t, newDisk(true), Options{})
		d := newDisk(true)
		follower := open(t, d, Options{})
		all := entries(2, 20, 1)
		store(t, leader, all...)
		store(t, follower, copies(all[:9]...)...)
		follower = open(t, d, Options{}) // restarted
		c := checkpoint(t, leader, 20, 1)
		store(t, follower, copies(append(all[9:], c)...)...)
		expect(t, "read back", follower, observation{Last: "ok", Start: 2, End: 20, Verified: 1})

		// The restarted follower has seen all writes since then, so as the leader it can cover them.
		next := entries(21, 25, 2)
		store(t, follower, next...)
		c2 := checkpoint(t, follower, 25, 2)
		expect(t, "as a leader", follower, observation{Last: "ok", Start: 20, End: 25, Written: true, Verified: 2})

		// A leader that has seen no writes cannot cover earlier entries.
		last := entries(26, 28, 2)
		store(t, follower, last...)
		fresh := open(t, d, Options{})
		c3 := checkpoint(t, fresh, 28, 3)
		store(t, fresh, entries(29, 31, 3)...)
		c4 := checkpoint(t, fresh, 31, 3)
		store(t, leader, copies(append(append(next, c2), last...)...)...)
		tail := append([]*raft.Log{c3}, entries(29, 31, 3)...)
		store(t, leader, copies(append(tail, c4)...)...)
		st := observe(leader)
		if st.Skipped[Uncovered] != 1 {
			t.Errorf("entries 25 to 28 have no checkpoint, but the skip counts are %v", st.Skipped)
		}
		synctest.Wait()
	})
}

// TestDamage checks which comparison fails for each kind of damage.
func TestDamage(t *testing.T) {
	for _, tc := range []struct {
		name      string
		damage    func(sent []*raft.Log, d *disk)
		restart   bool
		want      observation
		counters  [2]uint64 // write and read failures
		loglines  []string
		afterSent func(d *disk)
	}{
		{
			name:      "a bit on disk",
			afterSent: func(d *disk) { d.flip(7) },
			want:      observation{Last: "storage_corruption", Start: 2, End: 10, Written: true, Entry: 7, Verified: 1},
			counters:  [2]uint64{0, 1},
			loglines:  []string{"[ERROR]", "verification checksum FAILED: storage_corruption", "entry=7", "move its raft directory away", "partition=p2"},
		},
		{
			name:     "a bit in transit",
			damage:   func(sent []*raft.Log, _ *disk) { sent[3].Data[1] ^= 1 },
			want:     observation{Last: "in_flight_corruption", Start: 2, End: 10, Written: true, Verified: 1},
			counters: [2]uint64{1, 0},
			loglines: []string{"[ERROR]", "verification checksum FAILED: in_flight_corruption", "suspect the server that was the leader"},
		},
		{
			name:      "both",
			damage:    func(sent []*raft.Log, _ *disk) { sent[3].Data[1] ^= 1 },
			afterSent: func(d *disk) { d.flip(8) },
			want:      observation{Last: "in_flight_corruption", Start: 2, End: 10, Written: true, Entry: 8, Verified: 1},
			counters:  [2]uint64{1, 1},
			loglines:  []string{"reads back differ from both"},
		},
		{
			name:     "a checkpoint in transit",
			damage:   func(sent []*raft.Log, _ *disk) { sent[8].Extensions[20] ^= 1 },
			want:     observation{Last: "in_flight_corruption", Start: 10, End: 10, Verified: 1},
			counters: [2]uint64{1, 0},
			loglines: []string{"the checkpoint is corrupt"},
		},
		{
			name:     "a newer version's checkpoint",
			damage:   func(sent []*raft.Log, _ *disk) { sent[8].Extensions[8] = 9 },
			want:     observation{Skipped: map[Reason]uint64{Version: 1}},
			loglines: []string{"skipped a range: reason=newer_version"},
		},
		{
			name:      "an entry that is gone",
			afterSent: func(d *disk) { delete(d.logs, 6) },
			want:      observation{Last: "storage_corruption", Start: 2, End: 10, Written: true, Entry: 6, Verified: 1},
			counters:  [2]uint64{0, 1},
			loglines:  []string{"log not found"},
		},
		{
			name: "an entry with the wrong index",
			afterSent: func(d *disk) {
				e := d.logs[6]
				e.Index = 4
				d.logs[6] = e
			},
			want:     observation{Last: "storage_corruption", Start: 2, End: 10, Written: true, Entry: 6, Verified: 1},
			counters: [2]uint64{0, 1},
			loglines: []string{"has the index 4"},
		},
		{
			name:      "an entry that does not decode",
			afterSent: func(d *disk) { d.spoil = func(i uint64) error { return panicAt(i, 6) } },
			want:      observation{Last: "storage_corruption", Start: 2, End: 10, Written: true, Entry: 6, Verified: 1},
			counters:  [2]uint64{0, 1},
			loglines:  []string{"entry 6 cannot be decoded"},
		},
		{
			name:      "a bit on disk, after a restart",
			restart:   true,
			afterSent: func(d *disk) { d.flip(3) },
			want:      observation{Last: "storage_corruption", Start: 2, End: 10, Verified: 1},
			counters:  [2]uint64{0, 1},
		},
		{
			name: "a read that fails and then does not",
			afterSent: func(d *disk) {
				once := errors.New("input/output error")
				d.spoil = func(i uint64) error {
					err := once
					if i == 6 {
						once = nil
						return err
					}
					return nil
				}
			},
			want:     observation{Last: "ok", Start: 2, End: 10, Written: true, Verified: 1},
			loglines: []string{"[INFO]", "verification checksum OK: elapsed=", " leaderChecksum=", " rangeEnd=10 rangeStart=2 readChecksum=", " partition=p2"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var out lockedBuffer
				d := newDisk(true)
				o := Options{Partition: "p2", Logger: hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Info})}
				follower := open(t, d, o)
				leader := open(t, newDisk(true), Options{})
				all := entries(2, 10, 1)
				store(t, leader, all...)
				sent := copies(append(all, checkpoint(t, leader, 10, 1))...)
				if tc.damage != nil {
					tc.damage(sent, d)
				}
				store(t, follower, sent[:8]...)
				if tc.restart {
					follower = open(t, d, o)
				}
				if tc.afterSent != nil {
					tc.afterSent(d)
				}
				store(t, follower, sent[8:]...)
				expect(t, "report", follower, tc.want)
				c := follower.Status().Counters
				if got := [2]uint64{c.WriteChecksumFailures, c.ReadChecksumFailures}; got != tc.counters {
					t.Errorf("failures of written and read sums: %v, not %v", got, tc.counters)
				}
				for _, want := range tc.loglines {
					if !strings.Contains(out.String(), want) {
						t.Errorf("no %q in the log:\n%s", want, out.String())
					}
				}
			})
		})
	}
}

func panicAt(i, at uint64) error {
	if i == at {
		panic("slice bounds out of range")
	}
	return nil
}

// TestSkips checks that ranges that cannot be compared are counted, and are not failures.
func TestSkips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(false)
		l := open(t, d, Options{})
		// The reader is held at the first range, the second waits, the third is dropped.
		release := d.block()
		store(t, l, entries(2, 5, 1)...)
		for i := uint64(5); i < 8; i++ {
			checkpoint(t, l, i, 1)
			synctest.Wait()
		}
		release()
		expect(t, "busy", l, observation{Last: "ok", Start: 5, End: 6, Written: true, Verified: 2, Skipped: map[Reason]uint64{Busy: 1}})
		if got := l.Status().Counters.DroppedReports; got != 1 {
			t.Errorf("%d reports dropped", got)
		}

		// The log is compacted while the range waits.
		release = d.block()
		store(t, l, entries(8, 12, 1)...)
		checkpoint(t, l, 12, 1)
		if err := l.DeleteRange(2, 9); err != nil {
			t.Fatal(err)
		}
		release()
		expect(t, "compacted", l, observation{Last: "ok", Start: 5, End: 6, Written: true, Verified: 2, Skipped: map[Reason]uint64{Busy: 1, Compacted: 1}})

		// The range is truncated and rewritten while it is being read.
		release = d.block()
		store(t, l, entries(13, 15, 1)...)
		checkpoint(t, l, 15, 1)
		synctest.Wait()
		if err := l.DeleteRange(14, 15); err != nil {
			t.Fatal(err)
		}
		store(t, l, entries(14, 16, 2)...)
		release()
		expect(t, "truncated", l, observation{Last: "ok", Start: 5, End: 6, Written: true, Verified: 2,
			Skipped: map[Reason]uint64{Busy: 1, Compacted: 1, Truncated: 1}})

		// A snapshot covers the missing entries.
		other := open(t, newDisk(false), Options{})
		store(t, other, entries(10, 30, 3)...)
		l.Restored(20)
		missed := entries(21, 30, 3)
		store(t, l, copies(append(missed, checkpoint(t, other, 30, 3))...)...)
		expect(t, "in a snapshot", l, observation{Last: "ok", Start: 5, End: 6, Written: true, Verified: 2,
			Skipped: map[Reason]uint64{Busy: 1, Compacted: 1, Truncated: 1, Snapshot: 1}})
	})
}

// journaled is a disk whose entries from base on are not settled yet.
type journaled struct {
	*disk
	base atomic.Uint64
}

func (j *journaled) Settled(index uint64) bool { return index < j.base.Load() }

func (j *journaled) GetLog(index uint64, log *raft.Log) error {
	if err := j.disk.GetLog(index, log); err != nil || j.Settled(index) {
		return err
	}
	return errors.New("the primary is not open")
}

// TestJournaled checks that entries that a store serves from memory are not compared, however long they stay there. It
// fails without await.
func TestJournaled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &journaled{disk: newDisk(true)}
		l := open(t, d, Options{})
		store(t, l, entries(2, 8, 1)...)
		checkpoint(t, l, 8, 1)
		expect(t, "in memory", l, observation{})
		// It reaches the disk, damaged.
		d.flip(5)
		d.base.Store(9)
		expect(t, "on disk", l, observation{Last: "storage_corruption", Start: 2, End: 8, Written: true, Entry: 5, Verified: 1})

		// A range that is truncated while it waits.
		store(t, l, entries(9, 12, 1)...)
		checkpoint(t, l, 12, 1)
		synctest.Wait()
		if err := l.DeleteRange(10, 12); err != nil {
			t.Fatal(err)
		}
		expect(t, "truncated", l, observation{Last: "storage_corruption", Start: 2, End: 8, Written: true, Entry: 5, Verified: 1,
			Skipped: map[Reason]uint64{Truncated: 1}})
	})
}

// TestKnownDamageIsNotDropped checks that a range that is known to be corrupt replaces a waiting one.
func TestKnownDamageIsNotDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := open(t, newDisk(true), Options{})
		d := newDisk(true)
		l := open(t, d, Options{})
		release := d.block()
		at := uint64(2)
		for _, damaged := range []bool{false, false, true, false} {
			e := entries(at, at+3, 1)
			store(t, leader, e...)
			sent := copies(append(e, checkpoint(t, leader, at+3, 1))...)
			if damaged {
				sent[1].Data[0] ^= 1
			}
			store(t, l, sent...)
			synctest.Wait()
			at += 4
		}
		release()
		expect(t, "damaged", l, observation{Last: "in_flight_corruption", Start: 9, End: 13, Written: true, Verified: 2, Skipped: map[Reason]uint64{Busy: 2}})
	})
}

// TestFailedAppend checks that the sums are discarded after a failed append, whose outcome is unknown.
func TestFailedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(true)
		l := open(t, d, Options{})
		store(t, l, entries(2, 8, 1)...)
		d.fail = errors.New("the disk hangs")
		if err := l.StoreLogs(entries(8, 10, 1)); !errors.Is(err, d.fail) {
			t.Errorf("the error is %v", err)
		}
		d.fail = nil
		store(t, l, entries(8, 9, 2)...)
		checkpoint(t, l, 9, 2)
		expect(t, "after the failure", l, observation{Last: "ok", Start: 8, End: 9, Written: true, Verified: 1})
	})
}

// TestForeignRequest checks that only the Log that created a request fills it in, so that an entry has the same bytes
// on every server.
func TestForeignRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := open(t, newDisk(true), Options{}), open(t, newDisk(true), Options{})
		e := a.Checkpoint(nil)
		e.Index, e.Term = 4, 1
		before := bytes.Clone(e.Extensions)
		store(t, b, &e)
		if !bytes.Equal(e.Extensions, before) {
			t.Error("a request was filled in by a Log that did not make it")
		}
	})
}

// TestClose checks that the reader exits on Close and when the underlying store is closed, and that the Log stays
// usable without its reader.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(true)
		l := New(d, Options{})
		store(t, l, entries(2, 5000, 1)...)
		checkpoint(t, l, 5000, 1)
		synctest.Wait()
		for range 2 {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
		store(t, l, entries(5001, 5003, 1)...)

		closed := open(t, closedStore{newDisk(true)}, Options{})
		store(t, closed, entries(2, 5, 1)...)
		checkpoint(t, closed, 5, 1)
		expect(t, "a closed store", closed, observation{})
	})
}

// closedStore accepts appends, but fails reads with fs.ErrClosed.
type closedStore struct{ *disk }

func (closedStore) FirstIndex() (uint64, error)    { return 0, fs.ErrClosed }
func (closedStore) GetLog(uint64, *raft.Log) error { return fs.ErrClosed }

// TestBehavesLikeTheStore checks that a Log behaves like the underlying store, monotonic or not.
func TestBehavesLikeTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, monotonic := range []bool{true, false} {
			if got := open(t, newDisk(monotonic), Options{}).IsMonotonic(); got != monotonic {
				t.Errorf("IsMonotonic = %v, want %v", got, monotonic)
			}
		}
		if open(t, raft.NewInmemStore(), Options{}).IsMonotonic() {
			t.Error("IsMonotonic is true for a store without that method")
		}
		d := newDisk(true)
		l := open(t, d, Options{})
		all := entries(3, 9, 1)
		if err := l.StoreLogs(all); err != nil {
			t.Fatal(err)
		}
		first, _ := l.FirstIndex()
		last, _ := l.LastIndex()
		var e raft.Log
		if err := l.GetLog(5, &e); err != nil || first != 3 || last != 8 || cmp.Diff(*all[2], e) != "" {
			t.Errorf("%d, %d, %+v, %v", first, last, e, err)
		}
		if err := l.GetLog(99, &e); err != raft.ErrLogNotFound { //nolint:errorlint // raft compares with ==
			t.Errorf("a missing entry: %v", err)
		}
	})
}

// TestConcurrentUse runs appends, compactions and Status concurrently, for the race detector.
func TestConcurrentUse(t *testing.T) {
	d := newDisk(true)
	l := open(t, d, Options{})
	var wg sync.WaitGroup
	done := make(chan struct{}) // closed when the last entry is stored
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				first, _ := l.FirstIndex()
				last, _ := l.LastIndex()
				if last > first+50 {
					if err := l.DeleteRange(first, first+5); err != nil {
						t.Error(err)
					}
				}
				_ = l.Status()
			}
		}
	})
	next := uint64(1)
	for range 300 {
		store(t, l, entries(next, next+5, 1)...)
		checkpoint(t, l, next+5, 1)
		next += 6
	}
	close(done)
	wg.Wait()
	if f := l.Status().LastFailure; f != nil {
		t.Errorf("a false alarm: %+v", f)
	}
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// TestMetrics checks that every counter is exported from the start.
func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := metrics{}
		l := open(t, newDisk(true), Options{Metrics: m})
		want := []string{"checkpoints_written", "dropped_reports", "ranges_verified", "read_checksum_failures", "skipped_ranges", "write_checksum_failures"}
		var got []string
		for name := range m {
			got = append(got, name)
		}
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
		store(t, l, entries(2, 5, 1)...)
		checkpoint(t, l, 5, 1)
		expect(t, "one range", l, observation{Last: "ok", Start: 2, End: 5, Written: true, Verified: 1})
		if m["checkpoints_written"] != 1 || m["ranges_verified"] != 1 {
			t.Errorf("%v", m)
		}
	})
}

type metrics map[string]uint64

func (m metrics) IncrementCounter(name string, delta uint64) { m[name] += delta }
