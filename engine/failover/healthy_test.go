// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// While both disks are healthy, the failover log adds no file system call to those of the primary, on either disk.
// BenchmarkAdded measures the added time (under 5 µs).
//
// It fails if the fence is written after every batch.
func TestHealthyPathAddsNoSync(t *testing.T) {
	trace := func(failover bool) (lines []string) {
		inBubble(t, func(t *testing.T, m *machine) {
			var s interface {
				SetUint64([]byte, uint64) error
			} = m.log
			store := Store(nil)
			if !failover {
				m.stop()
				var err error
				if store, err = vfstest.OpenWAL(m.fs, walDir, m.segment); err != nil {
					t.Fatal(err)
				}
				s = store
			} else {
				time.Sleep(5 * time.Second) // let all journal files be allocated
			}
			m.faults.Trace(vfstest.Match{Kind: vfstest.Changes})
			for i := range uint64(50) {
				var err error
				if failover {
					err = m.log.StoreLog(entry(i+1, 1, "x"))
				} else {
					err = store.StoreLog(entry(i+1, 1, "x"))
				}
				if err != nil {
					t.Fatal(err)
				}
				if i%10 == 0 {
					if err := s.SetUint64([]byte("CurrentTerm"), i); err != nil {
						t.Fatal(err)
					}
				}
			}
			lines = m.faults.TakeTrace()
			if store != nil {
				if err := store.Close(); err != nil {
					t.Error(err)
				}
			}
		})
		return lines
	}
	want, got := trace(false), trace(true)
	if len(want) < 100 {
		t.Fatalf("only %d calls were traced: %v", len(want), want[:min(5, len(want))])
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("calls with the failover log (-without +with):\n%s", diff)
	}
}

// counter is a Metrics that records every sample.
type counter struct{ all, primary, side []time.Duration }

func (c *counter) WriteAndSync(d time.Duration) { c.all = append(c.all, d) }
func (c *counter) PrimarySync(d time.Duration)  { c.primary = append(c.primary, d) }
func (c *counter) SideSync(d time.Duration)     { c.side = append(c.side, d) }

// TestMetrics checks the samples of a healthy write and of a write that the side disk acknowledged.
func TestMetrics(t *testing.T) {
	c := &counter{}
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "the segment's name is synced")
		c.all, c.primary, c.side = nil, nil, nil
		m.append(2, 1, "a")
		if diff := cmp.Diff([]time.Duration{dataSync}, c.all); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if diff := cmp.Diff([]time.Duration{dataSync}, c.primary); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		hang := m.stall.Hang(onData, vfstest.Before)
		m.append(3, 1, "b")
		if len(c.all) != 2 || c.all[1] < minHedge || c.all[1] > bound || len(c.primary) != 1 || !slices.Equal(c.side, []time.Duration{sideSync}) {
			t.Errorf("%+v", c)
		}
		time.Sleep(time.Second)
		hang.Release()
		m.until("failback", healthy)
		if worst := slices.Max(c.primary); worst < time.Second {
			t.Errorf("the longest call on the primary took %v", worst)
		}
	}, func(cfg *Config) { cfg.Metrics = c })
}
