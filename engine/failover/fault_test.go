// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"bytes"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// A power failure keeps the second file of a batch and loses the first, which had no durable records. That is a torn
// write, not corruption, however many operations the primary had applied before.
//
// It fails with ErrDamaged if records count operations applied by the primary as durable in the journal.
func TestTornHeadOfAChain(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		for i := range uint64(10) {
			m.append(i+1, 1, "x")
		}
		m.stall.Hang(onData, vfstest.Before)
		side := m.stall.Hang(vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, vfstest.Before)
		for i := range uint64(2) {
			go func() { _ = m.log.StoreLog(entry(11+i, 1, string(make([]byte, 40<<10)))) }() // never acknowledged
			synctest.Wait()
		}
		side.Wait(1)
		m.powerCut(vfstest.KeepAll())
		overwrite(t, m.mem, journalPath(journalDir, 1), journalStart, make([]byte, 64))
		if b, err := readFile(m.mem.Open, journalPath(journalDir, 2)); err != nil || bytes.Equal(b[journalStart:journalStart+64], make([]byte, 64)) {
			t.Fatalf("the second file was not written: %v", err)
		}
		m.start()
		if last, _ := m.log.LastIndex(); last != 10 {
			t.Errorf("the log ends at %d", last)
		}
	})
}

// The primary hangs, an epoch opens, and the side disk hangs too. The primary recovers and closes the epoch. The
// journal write completes only after later operations, and must have no effect.
//
// It fails if recovery ignores the fence.
func TestSideWriteLandsLate(t *testing.T) {
	for _, end := range policies {
		t.Run(end.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				data := m.stall.Hang(onData, vfstest.Before)
				side := m.stall.Hang(vfstest.Match{Kind: vfstest.Write, Name: "*.jnl"}, vfstest.Before)
				done := make(chan error, 1)
				go func() { done <- m.log.StoreLog(entry(2, 1, "old")) }()
				side.Wait(1)
				data.Release()
				if err := <-done; err != nil { // the primary wins
					t.Fatal(err)
				}
				m.until("the end of the epoch", func(s Status) bool { return !s.EpochOpen })
				if err := m.log.DeleteRange(2, 2); err != nil {
					t.Fatal(err)
				}
				m.append(2, 2, "b")
				side.Release()
				time.Sleep(5 * time.Second)
				m.until("the side", healthy)
				if b, err := readFile(m.mem.Open, journalPath(journalDir, 1)); err != nil || !bytes.Contains(b, []byte("old")) {
					t.Errorf("the write did not land: %v", err)
				}
				m.restart(end)
				m.wantLog("1:a", "2:b")
				m.stall.Hang(onData, vfstest.Before)
				m.append(3, 2, "c")
				m.restart(end)
				m.wantLog("1:a", "2:b", "3:c")
			})
		})
	}
}

// TestSyncErrorOfTheSide simulates Linux's behavior after a failed sync: the journal's sync fails once and
// its data is lost, although the next sync succeeds. The side disk must not acknowledge anything after the gap. When
// the primary recovers, the side disk is disarmed, reopened and armed again, and handles the next stall.
//
// It fails if a sync error neither cuts the chain nor resets the log's view of the journal (either is enough): entry 3
// is then acknowledged although no disk has it.
func TestSyncErrorOfTheSide(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, Err: syscall.EIO, Times: 1, Lost: true})
		acked := make(chan uint64, 2)
		for i := range uint64(2) {
			e := entry(2+i, 1, "b")
			go func() {
				if err := m.log.StoreLog(e); err == nil {
					acked <- e.Index
				}
			}()
			time.Sleep(minHedge + sideSync/2) // start the second append while the first is being written
		}
		time.Sleep(time.Second)
		if s := m.log.Status(); s.SideErr == "" || s.Off == "" || s.Stalled < time.Second {
			t.Errorf("%+v", s)
		}
		if n := len(acked); n != 0 {
			t.Errorf("%d operations were acknowledged although no disk has them", n)
		}
		data.Release()
		m.until("the side to be armed again", healthy)
		if s := m.log.Status(); s.Sides[0].Err != "" || s.Off != "" {
			t.Errorf("%+v", s)
		}
		m.stall.Hang(onData, vfstest.Before)
		m.append(4, 1, "c")
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b", "3:b", "4:c")
	})
}

// The side disk has no space for more journal files. The log stays armed with its existing files and reports the error.
// Once they are full, it behaves as if the side disk hung, and it recovers when the primary does.
func TestFullSide(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		full := m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Create, Name: "*.jnl.new"}, Err: syscall.ENOSPC})
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		var last uint64
		stuck := make(chan error, 1) // result of the append that finds the journal full
		for last = 2; ; last++ {
			done := make(chan error, 1)
			go func() { done <- m.log.StoreLog(entry(last, 1, string(make([]byte, 20<<10)))) }()
			select {
			case err := <-done:
				if err != nil {
					t.Fatal(err)
				}
				continue
			case <-time.After(time.Second):
				go func() { stuck <- <-done }()
			}
			break
		}
		s := m.log.Status()
		if s.Sides[0].Err == "" || s.Off == "" || !s.Budget.Alarm && s.Budget.Used < 60<<10 {
			t.Errorf("%+v", s)
		}
		t.Log(s.Off)
		full.Remove()
		data.Release()
		if err := <-stuck; err != nil {
			t.Fatal(err)
		}
		m.until("the log to be healthy", healthy)
		m.stall.Hang(onData, vfstest.Before)
		m.append(last+1, 1, "b")
	})
}

// The primary gets ENOSPC when it rotates its segment. It is closed and reopened, and resumes once there is space.
// Writes continue meanwhile.
//
// If the failed handle is reused, it returns "segment is sealed" forever.
func TestFullPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, vfstest.NewMem(walDir, sideRoot))
		m.segment = 4 << 10
		m.slow(func(vfstest.Op) time.Duration { return 0 }) // no latency, because the segment rotates (see machine.segment)
		m.start()
		full := m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Create, Name: "*.wal"}, Err: syscall.ENOSPC})
		var want []string
		for i := range uint64(60) {
			m.append(i+1, 1, fmt.Sprintf("%0200d", i))
			want = append(want, fmt.Sprintf("%d:%0200d", i+1, i))
			time.Sleep(5 * time.Millisecond)
		}
		if s := m.log.Status(); s.PrimaryErr == "" || s.Active != "secondary" {
			t.Errorf("%+v", s)
		} else {
			t.Log(s.LastReason)
		}
		full.Remove()
		m.until("the primary", healthy)
		m.wantLog(want...)
		m.restart(vfstest.LoseAll())
		m.wantLog(want...)
		m.shutdown()
	})
}

// TestPrimaryFaults runs over raft-wal. The file system returns EIO during appends and truncations. Callers
// see no error, and the log keeps its contents across the reopen and a power failure.
//
// A sync that fails while raft-wal seals a segment corrupts the segment, with or without failover. Package walstore
// repairs that, and TestBackendFaults covers it.
//
// The test fails if an error of the primary is treated as success.
func TestPrimaryFaults(t *testing.T) {
	for name, at := range map[string]vfstest.Match{
		"write": {Kind: vfstest.Write, Name: "*.wal"},
		"meta":  {Kind: vfstest.SyncData, Name: "wal-meta*"},
		"fence": {Kind: vfstest.Write, Name: fenceName},
	} {
		for _, lost := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s lost=%v", name, lost), func(t *testing.T) {
				inBubble(t, func(t *testing.T, m *machine) {
					m.append(1, 1, "a")
					for i := range uint64(6) {
						m.faults.Add(vfstest.Fault{Match: at, Err: syscall.EIO, Times: 2, Lost: lost && at.Kind == vfstest.SyncData})
						m.append(2, 2*i+2, "b")
						m.append(3, 2*i+2, "c")
						if err := m.log.SetUint64([]byte("CurrentTerm"), i); err != nil {
							t.Fatal(err)
						}
						if err := m.log.DeleteRange(2, 3); err != nil {
							t.Fatal(err)
						}
					}
					m.append(2, 99, "B")
					m.until("the primary", healthy)
					m.wantLog("1:a", "2:B")
					m.restart(vfstest.LoseAll())
					m.wantLog("1:a", "2:B")
				})
			})
		}
	}
}
