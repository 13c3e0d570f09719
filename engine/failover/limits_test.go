// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// While both disks hang, a leader's append fails with ErrStalled and is rolled back, a follower's append waits, and
// Stalled reports the duration. The side disk recovers first and accepts the waiting append. Then the primary recovers,
// and may have written the append that was rolled back.
//
// It fails if an abandoned append is not rolled back.
func TestEveryDiskHangs(t *testing.T) {
	for _, moment := range []vfstest.Moment{vfstest.Before, vfstest.After} {
		var leader bool
		inBubble(t, func(t *testing.T, m *machine) {
			m.append(1, 1, "a")
			leader = true
			data, side := m.stall.Hang(onData, moment), m.stall.Hang(onSide, moment)
			begin := time.Now()
			if err := m.try(2, 1, "lost"); !errors.Is(err, ErrStalled) {
				t.Fatalf("%v, want ErrStalled", err)
			}
			if took := time.Since(begin); took > 5*DefaultThreshold {
				t.Errorf("it took %v", took)
			}
			m.wantLog("1:a")
			time.Sleep(time.Second)
			if d := m.log.Stalled(); d < time.Second {
				t.Errorf("stalled for %v, though every disk hangs", d)
			}
			leader = false
			done := make(chan error, 1)
			go func() { done <- m.try(2, 2, "b") }()
			time.Sleep(1015 * time.Millisecond) // between two of wait's periodic checks
			begin = time.Now()
			side.Release()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begin); took > watchEvery+3*sideSync {
				t.Errorf("the side is back, and the append took %v more", took)
			}
			if d := m.log.Stalled(); d > 2*sideSync {
				t.Errorf("stalled for %v, though the side is back", d)
			}
			data.Release()
			m.until("failback", healthy)
			m.wantLog("1:a", "2:b")
			m.restart(vfstest.LoseAll())
			m.wantLog("1:a", "2:b")
		}, func(c *Config) { c.Leader = func() bool { return leader } })
	}
}

// TestConfigurationIsNotGivenBack appends a configuration entry while both disks of a leader hang. Raft activates the
// configuration even if the append fails, so the append must wait for a disk. If it is rejected, the log must call
// Fatal.
//
// It fails if every append can return ErrStalled, or if the error does not reach Fatal.
func TestConfigurationIsNotGivenBack(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.stall.Hang(onData, vfstest.Before)
		side := m.stall.Hang(onSide, vfstest.Before)
		configuration := func(index uint64) *raft.Log {
			e := entry(index, 1, "servers")
			e.Type = raft.LogConfiguration
			return e
		}
		done := make(chan error, 1)
		go func() { done <- m.log.StoreLogs([]*raft.Log{entry(2, 1, "b"), configuration(3)}) }()
		time.Sleep(DefaultMaxSync / 2)
		if s := m.log.Status(); len(done) > 0 || s.Stalled < DefaultMaxSync/2 {
			t.Errorf("the append returned, or the stall is not reported: %+v", s)
		}
		side.Release()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b", "3:servers")

		err := m.log.StoreLog(configuration(9))
		if err == nil {
			t.Fatal("the log has a hole")
		}
		select {
		case fatal := <-m.fatal:
			if !errors.Is(fatal, err) {
				t.Errorf("Fatal: %v, want %v", fatal, err)
			}
		default:
			t.Errorf("a rejected configuration entry did not cause Fatal: %v", err)
		}
	}, func(c *Config) { c.Leader = func() bool { return true } })
}

// TestWithoutFailover checks that there is no hedge, switch or ErrStalled without a side disk or with a threshold above
// MaxSync. MaxSync still applies, even to operations that were never marked late.
//
// It fails if ErrStalled is returned without a side disk.
func TestWithoutFailover(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"no side":    func(c *Config) { c.Side = nil },
		"turned off": func(c *Config) { c.Threshold = c.MaxSync + time.Second },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				hang := m.stall.Hang(onData, vfstest.Before)
				done := make(chan error, 1)
				go func() { done <- m.try(2, 1, "b") }()
				time.Sleep(10 * time.Second)
				s := m.log.Status()
				if len(done) > 0 || s.Switches != 0 || s.Hedges != 0 || s.EpochOpen || s.Off == "" || s.Stalled != 10*time.Second {
					t.Errorf("%+v", s)
				}
				hang.Release()
				if err := <-done; err != nil {
					t.Fatal(err)
				}
				m.stall.Hang(onData, vfstest.Before)
				go func() { _ = m.log.submit(&op{kind: opTruncate, index: 2, done: make(chan error, 1)}, false) }()
				time.Sleep(31 * time.Second)
				select {
				case err := <-m.fatal:
					if !errors.Is(err, ErrHung) {
						t.Error(err)
					}
					t.Log(err)
				default:
					t.Error("MaxSync has passed without Fatal")
				}
			}, func(c *Config) { c.MaxSync = 30 * time.Second; c.Leader = func() bool { return true }; change(c) })
		})
	}
}

// TestLimitsAtRunTime disables failover while the log is failed over, and enables it while an append is waiting.
//
// It fails if SetLimits leaves the epoch open.
func TestLimitsAtRunTime(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		hang := m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "b")
		m.until("the switch", failedOver)
		m.log.SetLimits(time.Hour, 0)
		done := make(chan error, 1)
		go func() { done <- m.try(3, 1, "c") }()
		time.Sleep(5 * time.Second)
		if s := m.log.Status(); len(done) > 0 || s.Off == "" {
			t.Errorf("unexpected status with failover disabled: %+v", s)
		}
		m.log.SetLimits(DefaultThreshold, 0)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		m.log.SetLimits(time.Hour, 0)
		hang.Release()
		m.until("the primary", func(s Status) bool { return s.Active == "primary" && !s.EpochOpen })
		if s := m.log.Status(); s.LastReason != "failover was disabled" {
			t.Errorf("%+v", s)
		}
		m.append(4, 1, "d")
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b", "3:c", "4:d")
	})
}

// TestPrimaryFailsForever checks that persistent errors cause a failover after the threshold, and Fatal after MaxSync.
// A full or read-only disk is reported as such, and no error is reported as a hang.
//
// It fails if each retry restarts the clock.
func TestPrimaryFailsForever(t *testing.T) {
	for errno, want := range map[syscall.Errno]error{syscall.EIO: ErrFailing, syscall.ENOSPC: ErrFull, syscall.EROFS: ErrReadOnly} {
		t.Run(errno.Error(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Write, Under: walDir}, Err: errno})
				m.append(2, 1, "b")
				m.until("the switch", failedOver)
				s := m.log.Status()
				t.Log(s.LastReason)
				if s.PrimaryErr == "" || s.Hung == 0 {
					t.Errorf("%+v", s)
				}
				if errno != syscall.EIO && (!strings.Contains(s.PrimaryErr, want.Error()) || !strings.Contains(s.LastReason, want.Error())) {
					t.Errorf("the status does not report %v: %+v", want, s)
				}
				time.Sleep(DefaultMaxSync)
				select {
				case err := <-m.fatal:
					if !errors.Is(err, ErrFailing) || !errors.Is(err, want) || !errors.Is(err, errno) || errors.Is(err, ErrHung) {
						t.Error(err)
					}
				default:
					t.Error("MaxSync has passed without Fatal")
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if err := m.log.Close(ctx); err == nil {
					t.Error("Close succeeded, want an error")
				}
				if err := m.side.Close(t.Context()); err != nil {
					t.Error(err)
				}
				m.log = nil
			})
		})
	}
}

// TestNoRoomForTheRecord leaves the data disk without space for a new file, while the log keeps writing to preallocated
// space. The record of armed side disks then cannot be written, either to arm one at startup or to disarm a failed one.
// The error is reported and the write is retried. It neither delays appends nor causes Fatal.
//
// If these errors count towards MaxSync, Fatal is called after 40 s.
func TestNoRoomForTheRecord(t *testing.T) {
	for name, story := range map[string]func(t *testing.T, m *machine) (full *vfstest.Injected){
		"a side is to be armed": func(t *testing.T, m *machine) *vfstest.Injected {
			m.stop()
			m.use(m.mem.CrashClone(vfstest.LoseAll()))
			full := fillDataDisk(m)
			m.start()
			if s := m.log.Status(); s.Sides[0].Armed || !strings.Contains(s.Off, ErrFull.Error()) || !strings.Contains(s.Sides[0].Err, dataDir) {
				t.Errorf("%+v", s)
			}
			return full
		},
		"a side is to be disarmed": func(_ *testing.T, m *machine) *vfstest.Injected {
			full := fillDataDisk(m)
			broken := m.faults.Add(vfstest.Fault{Match: onSide, Err: syscall.EIO})
			m.until("the side's failure", func(s Status) bool { return !s.Sides[0].Healthy })
			time.AfterFunc(5*time.Minute, broken.Remove)
			return full
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				full := story(t, m)
				time.Sleep(5 * time.Minute) // idle, so no successful write shows that the disk is healthy
				if worst := m.load(10*time.Millisecond, 10*time.Second); worst > 2*dataSync {
					t.Errorf("a write took %v", worst)
				}
				select {
				case err := <-m.fatal:
					t.Errorf("Fatal: %v", err)
				default:
				}
				full.Remove()
				m.until("the side to be armed", healthy)
			})
		})
	}
}

// fillDataDisk makes file creation on the data disk fail with ENOSPC.
func fillDataDisk(m *machine) *vfstest.Injected {
	return m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Create, Under: dataDir}, Err: syscall.ENOSPC})
}
