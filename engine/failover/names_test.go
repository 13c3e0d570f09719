// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// A file that exists can still vanish in a power failure if its creator failed to sync the directory. In these tests, a
// log starts with such files and writes to its side disk, and then the power fails.

// TestRecordWithoutADurableName kills the process when the record that arms the side disk is visible but not durable.
// The next process reads that the side disk is armed, and its acknowledged writes must survive a power failure.
//
// Without the sync of the log's directory at startup, entry 2 is acknowledged and lost.
func TestRecordWithoutADurableName(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.stop() // disarms
		m.use(m.mem.CrashClone(vfstest.LoseAll()))
		broken := m.faults.Add(vfstest.Fault{Match: onSide, Err: syscall.EIO})
		m.start()
		m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.SyncDir, Under: dataDir}, Err: syscall.EIO})
		broken.Remove()
		m.until("the record", func(Status) bool {
			rec, err := readRecord(m.mem, dataDir)
			return err == nil && len(rec.Armed) > 0
		})
		if s := m.log.Status(); s.Sides[0].Armed {
			t.Fatalf("armed, though the record is not durable: %+v", s)
		}
		killed := m.mem.KillClone()
		m.abandon()
		m.use(killed)
		m.start()
		m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "b")
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b")
	})
}

// TestJournalWithoutADurableName fails the directory sync when the first journal files are created. Once syncs work
// again, the files are used and must survive a power failure.
//
// Without the sync of the journal's directory when it is opened, the journal is missing at the next start.
func TestJournalWithoutADurableName(t *testing.T) {
	broken := vfstest.Fault{Match: vfstest.Match{Kind: vfstest.SyncDir, Under: journalDir}, Err: syscall.EIO, Times: initialFiles}
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.stop()
		removeAll(t, m.mem, journalDir)
		m.use(m.mem.CrashClone(vfstest.KeepAll()))
		injected := m.faults.Add(broken)
		m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Create, Name: "*.jnl.new"}, Skip: initialFiles, Err: syscall.ENOSPC}) // so that no later file syncs the directory
		m.start()
		m.until("the side to be armed", healthy)
		if injected.Hits() != initialFiles {
			t.Fatalf("%d syncs failed", injected.Hits())
		}
		time.Sleep(time.Minute)
		m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "b")
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b")
	})
}
