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

// TestTornHeadOfAChain: point 11. A power cut keeps the second file of a batch and loses the
// first, of which nothing was durable: that is a torn write and no damage, however
// much the primary had before.
//
// Seen to fail with records that take what the primary has for durable in the journal: ErrDamaged.
func TestTornHeadOfAChain(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		for i := range uint64(10) {
			m.append(i+1, 1, "x")
		}
		m.stall.Hang(onData, vfstest.Before)
		side := m.stall.Hang(vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, vfstest.Before)
		for i := range uint64(2) {
			go func() { _ = m.log.StoreLog(entry(11+i, 1, string(make([]byte, 40<<10)))) }() // never answered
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

// TestSideWriteLandsLate: point 11. The primary hangs, an epoch opens, the side hangs
// too, the primary comes back and ends the epoch; the side's write lands only then,
// while a next epoch is written: it changes nothing.
//
// Seen to fail with the fence ignored by recovery.
func TestSideWriteLandsLate(t *testing.T) {
	for _, end := range policies {
		t.Run(end.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				data := m.stall.Hang(onData, vfstest.Before)
				side := m.stall.Hang(vfstest.Match{Kind: vfstest.Write, Name: "*.jnl"}, vfstest.Before)
				done := make(chan error, 1) // sent once by the append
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

// TestSyncErrorOfTheSide: point 11, and what Linux does after one. The journal's sync fails
// once and what it was to write is lost, though the next sync succeeds: nothing
// behind the hole is acknowledged by the side. When the primary is back the side
// is disarmed, opened anew and armed, and takes over again.
//
// Seen to fail with a sync's error that neither cuts the chain nor ends what the log believes of
// it (either is enough): entry 3 was acknowledged by nobody.
func TestSyncErrorOfTheSide(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, Err: syscall.EIO, Times: 1, Lost: true})
		acked := make(chan uint64, 2) // one each by the appends
		for i := range uint64(2) {
			e := entry(2+i, 1, "b")
			go func() {
				if err := m.log.StoreLog(e); err == nil {
					acked <- e.Index
				}
			}()
			time.Sleep(minHedge + sideSync/2) // the second while the first is being written
		}
		time.Sleep(time.Second)
		if s := m.log.Status(); s.SideErr == "" || s.Off == "" || s.Stalled < time.Second {
			t.Errorf("%+v", s)
		}
		if n := len(acked); n != 0 {
			t.Errorf("%d operations were acknowledged by nobody", n)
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

// TestFullSide: point 11. The side disk is full when more journal files are to be
// made: the log is armed with those it has and says so; when they are full it
// is as if the side hung, and when the primary is back all is well.
func TestFullSide(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		full := m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Create, Name: "*.jnl.new"}, Err: syscall.ENOSPC})
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		var last uint64
		stuck := make(chan error, 1) // one, by the append that finds no room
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
		m.until("all to be well", healthy)
		m.stall.Hang(onData, vfstest.Before)
		m.append(last+1, 1, "b")
	})
}

// TestFullPrimary: point 11. ENOSPC when the primary rotates its segment: the
// primary is closed, opened again and goes on when there is room; writes go on meanwhile.
//
// Seen to fail with the failed handle used on: "segment is sealed", for ever.
func TestFullPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, vfstest.NewMem(walDir, sidePut))
		m.segment = 4 << 10
		m.slow(func(vfstest.Op) time.Duration { return 0 }) // it rotates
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

// TestPrimaryFaults: point 12, over raft-wal. EIO from the file system on append and truncation:
// the reopened log is identical, nobody hears of it, and a power cut finds it. (A sync of a segment that
// fails while raft-wal seals it damages the segment, whoever is above: package walstore repairs that,
// and TestBackendFaults has it here.)
//
// Seen to fail with an error of the primary taken for success.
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
