// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// ahead appends one entry with StoreAhead and checks that the call does not block.
func (m *machine) ahead(index uint64, data string) {
	m.t.Helper()
	begin := time.Now()
	if err := m.log.StoreAhead([]*raft.Log{entry(index, 1, data)}); err != nil {
		m.t.Fatalf("append %d: %v", index, err)
	}
	if took := time.Since(begin); took != 0 {
		m.t.Errorf("append %d waited for %v", index, took)
	}
}

// TestAhead checks that an entry from StoreAhead is readable immediately, is durable one sync later, and is hedged like
// any other. Every waiter is notified.
//
// It fails if the first waiter consumes the result.
func TestAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.ahead(1, "a")
		m.wantLog("1:a")
		if m.log.Durable(1) {
			t.Error("durable before any sync")
		}
		begin := time.Now()
		heard := make(chan error, 3)
		for range 3 {
			go func() { heard <- m.log.AwaitDurable(1, nil) }()
		}
		for range 3 {
			if err := <-heard; err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(begin); took < dataSync || took > 2*dataSync || !m.log.Durable(1) { // the first sync also syncs the directory
			t.Errorf("durable after %v", took)
		}
		if err := m.log.AwaitDurable(2, nil); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("AwaitDurable of a missing entry: %v", err)
		}

		m.stall.Hang(onData, vfstest.Before)
		m.ahead(2, "b")
		begin = time.Now()
		// Without a limit, a log that never uses the side disk would wait forever.
		limited, cancel := context.WithTimeout(t.Context(), 2*bound)
		defer cancel()
		if err := m.log.AwaitDurable(2, limited.Done()); err != nil {
			t.Error(err)
		}
		if took := time.Since(begin); took < minHedge || took > bound {
			t.Errorf("the disk hangs, and the entry was durable after %v", took)
		}
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a", "2:b")
	})
}

// TestAheadKeepsItsPlace checks rule 14. A server writes a term, a vote or an entry of the next leader before it
// responds to a peer. None of these becomes durable before the entries that the server appended as leader, so its log
// cannot lose entries that it has reported to a peer.
//
// It fails if an operation is acknowledged regardless of earlier ones.
func TestAheadKeepsItsPlace(t *testing.T) {
	for name, promise := range map[string]func(*Log) error{
		"term":   func(l *Log) error { return l.SetUint64([]byte(raftkey.CurrentTerm), 2) },
		"vote":   func(l *Log) error { return l.Set([]byte(raftkey.LastVoteCandidate), []byte("b")) },
		"append": func(l *Log) error { return l.StoreLog(entry(3, 2, "c")) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "a")
				data, side := m.stall.Hang(onData, vfstest.Before), m.stall.Hang(onSide, vfstest.Before)
				m.ahead(2, "b")
				promised := make(chan error, 1)
				go func() { promised <- promise(m.log) }()
				synctest.Sleep(time.Second)
				if len(promised) > 0 || m.log.Durable(2) {
					t.Fatal("acknowledged before the preceding entry was durable")
				}
				side.Release()
				if err := <-promised; err != nil {
					t.Fatal(err)
				}
				m.restart(vfstest.LoseAll())
				if last, _ := m.log.LastIndex(); last < 2 {
					t.Errorf("the log ends at %d", last)
				}
				data.Release()
			})
		})
	}
}

// TestAheadIsLost cuts the power while both disks hang. The entry is lost, and no waiter was notified that it is
// durable.
func TestAheadIsLost(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.stall.Hang(onData, vfstest.Before)
		m.stall.Hang(onSide, vfstest.Before)
		m.ahead(2, "b")
		over, heard := make(chan struct{}), make(chan error, 2)
		go func() { heard <- m.log.AwaitDurable(2, over) }()
		synctest.Sleep(time.Second)
		if len(heard) > 0 {
			t.Fatalf("AwaitDurable returned while both disks hang: %v", <-heard)
		}
		close(over)
		if err := <-heard; !errors.Is(err, ErrNotAwaited) {
			t.Error(err)
		}
		m.restart(vfstest.LoseAll())
		m.wantLog("1:a")
	})
}

// TestAheadHasABound checks that memory is bounded while both disks hang: beyond its share of the budget, StoreAhead
// blocks like any other append. Close releases the blocked callers.
//
// It fails without the bound.
func TestAheadHasABound(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.append(1, 1, "a")
		m.stall.Hang(onData, vfstest.Before)
		m.stall.Hang(onSide, vfstest.Before)
		stored, last := make(chan error), uint64(1)
		for waits := false; !waits && last < 1000; last++ {
			go func() { stored <- m.log.StoreAhead([]*raft.Log{entry(last+1, 1, string(make([]byte, 16<<10)))}) }()
			synctest.Wait()
			select {
			case err := <-stored:
				if err != nil {
					t.Fatal(err)
				}
			default:
				waits = true
			}
		}
		if used := m.log.Status().Budget.Used; used > 1<<20/aheadShare+32<<10 || last < 10 {
			t.Errorf("%d bytes are held, in %d entries", used, last)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := m.log.Close(ctx); !errors.Is(err, ErrHung) {
			t.Error(err)
		}
		m.stall.Release()
		if err := <-stored; err != nil && !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		if err := m.log.AwaitDurable(last, nil); !errors.Is(err, ErrClosed) {
			t.Errorf("the log is closed: %v", err)
		}
	})
}
