// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestRestoredPrimary runs random histories of appends, terms, stalls and restarts, and then combines the last side disk with
// the data disk of every earlier step. The log opens with a prefix of the history or names the consent without calling
// anything corrupt, and always opens after that. No entry is replaced after a snapshot, because that leaves no gap to detect.
//
// It fails without checkRemains.
func TestRestoredPrimary(t *testing.T) {
	seeds := uint64(12)
	if !tier.Has(tier.Long) {
		seeds = 3
	}
	outcomes := map[bool]int{}
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, vfstest.NewMem(walDir, sideRoot), func(c *Config) {
				if seed%3 == 2 {
					c.Hedge = HedgeAtOnce
				}
			})
			m.start()
			snapshots := m.randomHistory(rand.New(rand.NewPCG(seed, 11)))
			history := logOf(t, m.log)
			m.powerCut(vfstest.LoseAll())
			final := m.mem
			for step, s := range snapshots {
				m.use(s.disks)
				replaceJournal(t, m.mem, final)
				outcomes[m.startRestored(fmt.Sprintf("seed %d, step %d", seed, step), s.entries, history)]++
			}
			m.shutdown()
		})
	}
	if outcomes[true] == 0 || outcomes[false] == 0 {
		t.Errorf("%d logs were refused and %d opened, want some of each", outcomes[true], outcomes[false])
	}
}

// A volumeSnapshot is a copy of a machine's disks.
type volumeSnapshot struct {
	disks   *vfstest.Mem
	entries int // the data disk has at least these
}

// randomHistory returns a snapshot of each step.
func (m *machine) randomHistory(rnd *rand.Rand) (snapshots []volumeSnapshot) {
	var last uint64
	term := uint64(1)
	write := func() {
		for range 1 + rnd.IntN(8) {
			last++
			m.append(last, term, strings.Repeat("x", rnd.IntN(20<<10)))
		}
	}
	snapshot := func(entries uint64) {
		synctest.Wait()
		snapshots = append(snapshots, volumeSnapshot{m.mem.CrashClone(vfstest.LoseAll()), int(entries)})
	}
	write()
	for range 10 {
		m.until("the primary to catch up", drained)
		before := last
		snapshot(before)
		switch rnd.IntN(8) {
		case 0, 1:
			write()
		case 2, 3, 4:
			m.stall.Hang(onData, vfstest.Before)
			write()
			snapshot(before)
			m.stall.Release()
			time.Sleep(time.Duration(rnd.IntN(4)) * time.Second)
		case 5:
			term++
			if err := m.log.SetUint64([]byte("CurrentTerm"), term); err != nil {
				m.t.Fatal(err)
			}
		case 6:
			m.restart(vfstest.LoseAll())
		case 7:
			m.stop()
			snapshot(before)
			m.start()
		}
	}
	return snapshots
}

func replaceJournal(t *testing.T, to, from *vfstest.Mem) {
	t.Helper()
	removeAll(t, to, journalDir)
	names, err := from.List(journalDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := filepath.Join(journalDir, name)
		b, err := vfs.ReadAll(from.Open, path)
		if err := errors.Join(err, vfs.WriteFileAtomic(to, path, b)); err != nil {
			t.Fatal(err)
		}
	}
}

// startRestored starts a log whose data disk was restored, and reports whether that needed the consent.
func (m *machine) startRestored(name string, entries int, history []string) (refused bool) {
	t := m.t
	before, _ := m.mem.List(journalDir)
	if err := m.open(t.Context()); err != nil {
		refused = true
		text := err.Error()
		if !errors.Is(err, vfs.ErrOlderStore) || !strings.Contains(text, "accept-journal-loss") || strings.Contains(text, "corrupt") {
			t.Fatalf("%s: %v", name, err)
		}
		if err := vfs.WriteFileAtomic(m.mem, filepath.Join(dataDir, consentName), nil); err != nil {
			t.Fatal(err)
		}
		if err := m.open(t.Context()); err != nil {
			t.Fatalf("%s, after the consent: %v", name, err)
		}
		after, _ := m.mem.List(journalDir)
		if len(after) < len(before) || !slices.ContainsFunc(after, func(name string) bool { return strings.HasPrefix(name, "abandoned-") }) {
			t.Errorf("%s: the consent has left %v of %v", name, after, before)
		}
	}
	got := logOf(t, m.log)
	if len(got) < entries || len(got) > len(history) || !slices.Equal(got, history[:len(got)]) {
		t.Fatalf("%s: the %d entries are no prefix of the history that has the %d of the snapshot", name, len(got), entries)
	}

	// The old records must not return at a later start.
	m.until("the side disk to be armed", func(s Status) bool { return len(s.Sides) == 1 && s.Sides[0].Armed })
	m.stall.Hang(onData, vfstest.Before)
	m.append(uint64(len(got))+1, 99, "new")
	m.restart(vfstest.LoseAll())
	if !slices.Equal(logOf(t, m.log), append(got, fmt.Sprintf("%d:new", len(got)+1))) {
		t.Fatalf("%s: the log has changed after a stall and a restart", name)
	}
	m.stop()
	return refused
}
