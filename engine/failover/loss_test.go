// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// stallAndCut leaves entry 1 on the primary, and the entries up to last only in the journal. Three fill a file.
func (m *machine) stallAndCut(last uint64) {
	m.append(1, 1, "a")
	m.stall.Hang(onData, vfstest.Before)
	for i := uint64(2); i <= last; i++ {
		m.append(i, 1, strings.Repeat("x", 16<<10))
	}
	time.Sleep(time.Second)
	m.powerCut(vfstest.LoseAll())
}

func (m *machine) damage(path string, change func([]byte) []byte) {
	if err := m.mem.Damage(path, change); err != nil {
		m.t.Fatal(err)
	}
}

// withWALStore replaces the machine's plain raft-wal by the store that classifies read errors.
func withWALStore(c *Config) {
	fsys := c.FS
	c.Open = func() (Store, error) { return walstore.OpenOn(fsys, walDir, 256<<10, vfstest.NewMetaStore(fsys)) }
}

var journalHarms = map[string]func(m *machine, path string){
	"deleted":   func(m *machine, path string) { removeFile(m.t, m.mem, path) },
	"truncated": func(m *machine, path string) { m.damage(path, func(b []byte) []byte { return b[:2*journalStart] }) },
	"version":   func(m *machine, path string) { flipBit(m.t, m.mem, path, int64(len(journalMagic))) },
	"unreadable": func(m *machine, path string) {
		m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Read, Under: path}, Err: syscall.EIO, Times: 1})
	},
}

// Files 5 and 6 are created during the stall. It fails without checkInventory, or if growLocked does not list a file.
func TestLostJournalFile(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.stallAndCut(18)
		intact := m.mem
		for name, harm := range journalHarms {
			for num := 1; num <= 6; num++ {
				m.use(intact.CrashClone(vfstest.KeepAll()))
				path := journalPath(journalDir, num)
				harm(m, path)
				err := m.open(t.Context())
				wantCorrupt(t, err, path)
				if err == nil || !strings.Contains(err.Error(), "accept-journal-loss") {
					t.Errorf("%s: no remedy in %v", name, err)
				}
				m.stop()
			}
		}
	})
}

func TestDamagedJournalIsRenewed(t *testing.T) {
	for name, harm := range journalHarms {
		for _, hedge := range []time.Duration{HedgeAuto, HedgeAtOnce} {
			t.Run(fmt.Sprint(name, hedge), func(t *testing.T) {
				inBubble(t, func(t *testing.T, m *machine) {
					m.append(1, 1, "a")
					time.Sleep(time.Second)
					path := journalPath(journalDir, 1)
					harm(m, path)
					wantCorrupt(t, m.log.Scrub(t.Context(), unpaced), path)
					if err := m.log.RewriteMetadata(t.Context()); err != nil {
						t.Fatal(err)
					}
					time.Sleep(3 * sideCheckInterval)
					m.stall.Hang(onData, vfstest.Before)
					m.append(2, 1, "b")
					m.restart(vfstest.LoseAll())
					m.wantLog("1:a", "2:b")
				}, func(c *Config) { c.Hedge = hedge })
			})
		}
	}
}

// Consent gives up only what cannot be replayed, and only once.
func TestAcceptJournalLoss(t *testing.T) {
	deleted := journalHarms["deleted"]
	emptied := func(m *machine, path string) { m.damage(path, func([]byte) []byte { return nil }) }
	flipped := func(m *machine, path string) { flipBit(m.t, m.mem, path, 2*journalStart) }
	for name, tc := range map[string]struct {
		files []int
		harm  func(m *machine, path string)
		last  uint64
	}{
		"intact":                    {nil, nil, 7},
		"an unused file is deleted": {[]int{4}, deleted, 7},
		"an unused file is empty":   {[]int{4}, emptied, 7},
		"an unused file is corrupt": {[]int{4}, journalHarms["version"], 7},
		"one read fails":            {[]int{1}, journalHarms["unreadable"], 7},
		"the last file is deleted":  {[]int{2}, deleted, 4},
		"the last file has a gap":   {[]int{2}, flipped, 4},
		"the first file is deleted": {[]int{1}, deleted, 1},
		"the first file has a gap":  {[]int{1}, flipped, 1},
		"all files are deleted":     {[]int{1, 2, 3, 4}, deleted, 1},
		"all files are empty":       {[]int{1, 2, 3, 4}, emptied, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.stallAndCut(7)
				for _, num := range tc.files {
					tc.harm(m, journalPath(journalDir, num))
				}
				if err := vfs.WriteFileAtomic(m.mem, filepath.Join(dataDir, consentName), nil); err != nil {
					t.Fatal(err)
				}
				m.start()
				if last, _ := m.log.LastIndex(); last != tc.last {
					t.Fatalf("the log ends at %d, want %d", last, tc.last)
				}
				m.stall.Hang(onData, vfstest.Before)
				m.append(tc.last+1, 2, "b")
				m.restart(vfstest.LoseAll())
				if last, _ := m.log.LastIndex(); last != tc.last+1 {
					t.Errorf("after another stall, the log ends at %d", last)
				}
				m.powerCut(vfstest.LoseAll())
				removeAll(t, m.mem, journalDir)
				if err := m.open(t.Context()); !errors.Is(err, ErrSideMissing) {
					t.Errorf("a second loss: %v", err)
				}
			})
		})
	}
}

// A data disk that fails reads as well as writes for a while is not corrupt. It fails if permanent accepts vfs.ErrUnreadable.
func TestPrimaryFailsReadsForAWhile(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		fault := m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Read | vfstest.Write, Name: "*.wal"}, Err: syscall.EIO})
		m.append(2, 1, "b")
		time.Sleep(5 * time.Second)
		fault.Remove()
		m.until("the failback", healthy)
		m.wantLog("1:a", "2:b")
	}, withWALStore)
}

func FuzzInventory(f *testing.F) {
	f.Add([]byte(`{"version":1,"sizes":{"1":65536}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if inv := decodeInventory(b); len(inv.Sizes) > 0 && inv.Version != inventoryVersion {
			t.Errorf("accepted %+v", inv)
		}
	})
}

// A bad sector in one slot of the fence, or in the wal's durable-end, does not prevent a start.
func TestDispensableSectorIsUnreadable(t *testing.T) {
	for _, tc := range []struct {
		file string
		skip int
	}{{fenceName, 0}, {fenceName, 1}, {"durable-end", 0}} {
		inBubble(t, func(t *testing.T, m *machine) {
			m.stallAndCut(3)
			fault := m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Read, Name: tc.file}, Err: syscall.EIO, Skip: tc.skip, Times: 1})
			m.start()
			if fault.Hits() == 0 {
				t.Errorf("%+v: no read failed", tc)
			}
			m.append(4, 1, "b")
			m.restart(vfstest.LoseAll())
			if last, _ := m.log.LastIndex(); last != 4 {
				t.Errorf("%+v: the log ends at %d", tc, last)
			}
		}, withWALStore)
	}
}

// The journal of a replaced log is kept and not replayed, and does not keep the new log from failing over.
func TestJournalOfAPredecessor(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.stallAndCut(3)
		if err := errors.Join(m.mem.RenameDir(dataDir, "/data/old"), m.mem.MkdirAll(walDir)); err != nil {
			t.Fatal(err)
		}
		m.start()
		m.until("the side disk to be armed", healthy)
		m.append(1, 2, "new")
		m.wantLog("1:new")
		names, _ := m.mem.List(journalDir)
		if strings.Count(strings.Join(names, " "), "abandoned-") != preparedFiles {
			t.Errorf("the old files were not kept: %v", names)
		}
	})
}
