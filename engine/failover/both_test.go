// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// TestBothAtOnce checks that with HedgeAtOnce an append takes as long as the faster disk, whichever disk hangs, and
// that a restart recovers what either disk acknowledged. An idle log does not write to the disks.
//
// It fails if the epoch closes whenever the primary has caught up, if the primary may not acknowledge before the fence,
// if replay truncates entries that the journal lacks, or if fences never stop.
func TestBothAtOnce(t *testing.T) {
	for _, end := range policies {
		t.Run(end.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.load(5*time.Millisecond, time.Second)
				if worst := m.worst(); worst > sideSync {
					t.Errorf("an append took %v with both disks healthy", worst)
				}
				if n := m.log.Status().Hedges; n > 0 {
					t.Errorf("got %d hedges, want 0", n)
				}
				side := m.stall.Hang(onSide, vfstest.Before)
				if worst := m.load(5*time.Millisecond, 50*time.Millisecond); worst > 4*dataSync {
					t.Errorf("the side hangs, and an append took %v", worst)
				}
				acknowledged, _ := m.log.LastIndex()
				m.restart(end) // before a fence covers the journal's records
				if last, _ := m.log.LastIndex(); last != acknowledged {
					t.Errorf("the log ends at %d, and %d was acknowledged", last, acknowledged)
				}
				side.Release()

				m.until("the side", func(s Status) bool { return s.Sides[0].Armed })
				m.load(5*time.Millisecond, time.Second)
				before, _ := m.log.LastIndex()
				data := m.stall.Hang(onData, vfstest.Before)
				if worst := m.load(5*time.Millisecond, 10*time.Second); worst > 2*sideSync {
					t.Errorf("the primary hangs, and an append took %v", worst)
				}
				m.restart(end)
				if last, _ := m.log.LastIndex(); last < before+1000 {
					t.Errorf("the log ends at %d", last)
				}
				data.Release()

				m.load(5*time.Millisecond, time.Second)
				m.until("failback", func(s Status) bool { return s.Active == "primary" && s.Pending == 0 })
				time.Sleep(time.Second)
				syncs := 0
				m.faults.OnChange(func(int, vfstest.Op) { syncs++ })
				time.Sleep(10 * time.Second)
				m.faults.OnChange(nil)
				if syncs > 0 {
					t.Errorf("an idle log changed the disks %d times", syncs)
				}
			}, func(c *Config) { c.Hedge = HedgeAtOnce })
		})
	}
}
