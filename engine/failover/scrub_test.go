// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

func unpaced(int) error { return nil }

func flipBit(t *testing.T, fsys vfs.FS, path string, at int64) {
	t.Helper()
	f, err := fsys.OpenReadWrite(path)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	_, readErr := f.ReadAt(b, at)
	b[0] ^= 2
	_, writeErr := f.WriteAt(b, at)
	if err := errors.Join(readErr, writeErr, f.SyncData(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

func wantCorrupt(t *testing.T, err error, path string) {
	t.Helper()
	if corrupt, ok := errors.AsType[*vfs.CorruptError](err); !ok || corrupt.Path != path {
		t.Errorf("got %v, want %s to be corrupt", err, path)
	}
}

func TestScrubAndRewriteMetadata(t *testing.T) {
	for name, tc := range map[string]struct {
		file string
		at   int64
	}{
		"first slot": {fenceName, 20}, "second slot": {fenceName, fenceSlot + 30}, "version of a slot": {fenceName, 8},
		"format": {recordName, 12}, "record": {recordName, 90},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				path := dataDir + "/" + tc.file
				flipBit(t, m.mem, path, tc.at)
				wantCorrupt(t, m.log.Scrub(t.Context(), unpaced), path)
				if err := errors.Join(m.log.RewriteMetadata(t.Context()), m.log.Scrub(t.Context(), unpaced)); err != nil {
					t.Fatal(err)
				}
				m.stall.Hang(onData, vfstest.Before)
				m.append(2, 1, "b")
				m.stall.Release()
				m.until("the fence", healthy)
				m.append(3, 1, "c")
				m.restart(vfstest.LoseAll())
				m.wantLog("1:a", "2:b", "3:c")
			})
		})
	}
}

// Files that are written, reused and removed during a scrub are not corrupt.
func TestScrubDuringFailovers(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1) // receives one result, from the scrubber
		go func() {
			var err error
			for err == nil {
				err = m.log.Scrub(ctx, func(int) error { time.Sleep(31 * time.Millisecond); return nil })
			}
			done <- err
		}()
		for range 4 {
			hang := m.stall.Hang(onData, vfstest.Before)
			m.fillUp(500, 3*time.Millisecond)
			hang.Release()
			m.load(5*time.Millisecond, 2*time.Second)
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// A corruptStore returns an error from every append and scrub.
type corruptStore struct {
	Store
	err error
}

func (s corruptStore) StoreLogs([]*raft.Log) error                  { return s.err }
func (s corruptStore) Scrub(context.Context, func(int) error) error { return s.err }

func TestCorruptPrimaryIsNotReopened(t *testing.T) {
	const path = walDir + "/segment"
	opened := 0
	inBubble(t, func(t *testing.T, m *machine) {
		wantCorrupt(t, m.log.Scrub(t.Context(), unpaced), path)
		m.append(1, 1, "a") // on the side disk
		time.Sleep(time.Second)
		if opened != 1 || len(m.fatal) != 1 {
			t.Fatalf("the primary was opened %d times, and Fatal was called %d times", opened, len(m.fatal))
		}
		wantCorrupt(t, <-m.fatal, path)
		wantCorrupt(t, m.log.Close(t.Context()), path)
		m.change = nil
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a")
	}, func(c *Config) {
		open := c.Open
		c.Open = func() (Store, error) {
			opened++
			s, err := open()
			return corruptStore{s, vfs.Corrupt(path, "checksum mismatch")}, err
		}
	})
}

// Nothing reopens a corrupt primary while the log continues on its side disk, so a read must fail instead of waiting.
func TestReadFailsWhileCorruptionIsOutlasted(t *testing.T) {
	const path = walDir + "/segment"
	var corrupt atomic.Bool
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.until("a healthy log", healthy)
		corrupt.Store(true)
		m.faults.Add(vfstest.Fault{Match: onData, Err: syscall.EIO, Times: 1})
		m.append(2, 1, "b")
		m.until("the log to outlast its primary", func(s Status) bool { return s.Outlasting })
		read := make(chan error, 1) // buffered: the test may have failed
		go func() { read <- m.log.GetLog(1, new(raft.Log)) }()
		select {
		case err := <-read:
			wantCorrupt(t, err, path)
		case <-time.After(time.Minute):
			t.Error("the read is still waiting")
		}
		corrupt.Store(false)
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b")
	}, func(c *Config) {
		open := c.Open
		c.Outlast = func(context.Context) bool { return true }
		c.Open = func() (Store, error) {
			if corrupt.Load() {
				return nil, vfs.Corrupt(path, "checksum mismatch")
			}
			return open()
		}
	})
}

// A corrupt file of a journal that holds nothing needed does not keep the side disk out of use.
func TestUnarmedCorruptFileIsSetAside(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.stop()
		flipBit(t, m.mem, journalPath(journalDir, 1), 30)
		m.start()
		m.until("the side disk to be armed", healthy)
		names, _ := m.mem.List(journalDir)
		if !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "corrupt-") }) {
			t.Errorf("the file was not kept: %v", names)
		}
		m.stall.Hang(onData, vfstest.Before)
		m.append(2, 1, "b")
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b")
	})
}
