// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// TestReadsWaitForThePrimary fails a write of the primary, and makes reopening it fail or hang. Raft panics if it
// cannot read a committed entry, so reads must wait, while writes continue on the side disk.
//
// It fails if reads return an error while the primary is closed.
func TestReadsWaitForThePrimary(t *testing.T) {
	for name, open := range map[string]func() error{
		"fails": func() error { return syscall.EIO },
		"hangs": func() error { time.Sleep(time.Second); return syscall.EIO },
	} {
		t.Run(name, func(t *testing.T) {
			var sick atomic.Bool
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				read := m.readWithoutPrimary(&sick)
				m.load(10*time.Millisecond, 10*time.Second)
				if len(read) != 0 {
					t.Fatalf("the read of entry 1 returned while the primary was closed: %v", <-read)
				}
				sick.Store(false)
				if err := <-read; err != nil {
					t.Error(err)
				}
				m.until("the primary", healthy)
			}, failOpenWhile(&sick, open))
		})
	}
}

// TestReadsEndWithTheLog checks that Close releases reads that wait for the primary to be reopened.
func TestReadsEndWithTheLog(t *testing.T) {
	var sick atomic.Bool
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		read := m.readWithoutPrimary(&sick)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := m.log.Close(ctx); !errors.Is(err, ErrHung) {
			t.Errorf("the log was closed with %v", err)
		}
		if err := <-read; !errors.Is(err, ErrClosed) {
			t.Errorf("entry 1 was read with %v", err)
		}
	}, failOpenWhile(&sick, func() error { return syscall.EIO }))
}

// failOpenWhile makes Config.Open return the error of open while sick is set.
func failOpenWhile(sick *atomic.Bool, open func() error) func(*Config) {
	return func(cfg *Config) {
		well := cfg.Open
		cfg.Open = func() (Store, error) {
			if sick.Load() {
				return nil, open()
			}
			return well()
		}
	}
}

// readWithoutPrimary makes the primary fail and starts a read of entry 1, which only the primary has. The channel
// receives the read's result.
func (m *machine) readWithoutPrimary(sick *atomic.Bool) <-chan error {
	m.t.Helper()
	sick.Store(true)
	m.faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Write, Name: "*.wal"}, Err: syscall.EIO, Times: 1})
	m.append(2, 1, "b")
	m.until("the primary to be closed", func(Status) bool { return !m.log.Settled(1) })
	read := make(chan error, 1)
	go func() { read <- m.log.GetLog(1, new(raft.Log)) }()
	synctest.Wait()
	return read
}
