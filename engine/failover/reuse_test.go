// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// TestFileWithAWriteOutstanding blocks a write to a journal file while the primary recovers and fences all its records.
// The file must count as used until the write completes.
//
// It fails if a file is freed as soon as it is fenced.
func TestFileWithAWriteOutstanding(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		data := m.stall.Hang(onData, vfstest.Before)
		side := m.stall.Hang(vfstest.Match{Kind: vfstest.Write, Name: "*.jnl"}, vfstest.Before)
		go func() { _ = m.log.StoreLog(entry(2, 1, string(make([]byte, 20<<10)))) }() // the status below shows that it completed
		side.Wait(1)
		data.Release()
		m.until("the end of the epoch", func(s Status) bool { return !s.EpochOpen && s.Pending == 0 })
		if s := m.log.Status(); s.Budget.Used < 20<<10 {
			t.Errorf("a write of 20 KiB is outstanding, and %d bytes are used", s.Budget.Used)
		}
		side.Release()
		synctest.Sleep(time.Second)
		if s := m.log.Status(); s.Budget.Used != 0 {
			t.Errorf("it has landed, and %d bytes are used", s.Budget.Used)
		}
	})
}

// TestArmedAboveOldEpochs restores the data disk from an older copy, so that the journal files hold epochs above any
// that the log knows. Their records belong to a history that no longer exists, and must be ignored.
//
// If the epoch is not raised above that of the files, the next start reports the rest of the old chain, whose head was
// overwritten, as corruption.
func TestArmedAboveOldEpochs(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		time.Sleep(time.Second) // let all journal files be allocated
		m.stop()
		old := m.mem.CrashClone(vfstest.LoseAll())
		m.use(m.mem.CrashClone(vfstest.LoseAll()))
		m.start()
		m.stall.Hang(onData, vfstest.Before)
		m.load(5*time.Millisecond, 50*time.Millisecond)
		m.stall.Release()
		m.until("the end of the epoch", healthy)
		m.stop()
		copyDir(t, m.mem, old, journalDir)
		m.use(old)
		m.start()
		m.until("the side to be armed", healthy)
		m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "b")
		m.restart(vfstest.LoseAll())
		if diff := cmp.Diff([]string{"1:a", "2:b"}, logOf(t, m.log)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}
