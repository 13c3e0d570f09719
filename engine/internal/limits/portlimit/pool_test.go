// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package portlimit

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

var (
	heavy, light = budget.Node("heavy"), budget.Node("light")
	oneFile      = budget.Cost{Descriptors: 1}
)

// A caller is the far end of an admitted connection, whose near end reads until it is closed.
type caller struct {
	net.Conn
	near   *Conn
	closed chan struct{}
}

func call(t *testing.T, p *Pool, client budget.Client) *caller {
	t.Helper()
	far, near := net.Pipe()
	t.Cleanup(func() { far.Close() })
	conn, err := p.Admit(near, client)
	if err != nil {
		t.Fatal(err)
	}
	c := &caller{far, conn, make(chan struct{})}
	go func() {
		defer close(c.closed)
		defer conn.Close()
		_, _ = io.Copy(io.Discard, conn)
	}()
	synctest.Wait()
	return c
}

func (c *caller) respond() *caller {
	go func() { _, _ = c.near.Write([]byte{0}) }()
	_, _ = c.Read(make([]byte, 1))
	return c
}

func (c *caller) evicted() bool {
	synctest.Wait()
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

func TestHeaviestClientLosesItsOldestSilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := New(Options{Max: 4}), time.Now()
		other, talking := call(t, p, light), call(t, p, heavy).respond()
		older, newer := call(t, p, heavy), call(t, p, heavy)
		call(t, p, heavy)
		if other.evicted() || talking.evicted() || !older.evicted() || newer.evicted() || time.Since(start) != silentAfter {
			t.Errorf("evicted after %v: other %v, talking %v, older %v, newer %v", time.Since(start), other.evicted(), talking.evicted(), older.evicted(), newer.evicted())
		}
	})
}

func TestSlowConnectionsAreEvictedLater(t *testing.T) {
	for want, busy := range map[time.Duration]bool{slowAfter: false, busyAfter: true} {
		synctest.Test(t, func(t *testing.T) {
			p, start := New(Options{Max: 1}), time.Now()
			slow := call(t, p, heavy).respond()
			if busy {
				p.detached.Store(start.Add(time.Hour).UnixNano())
			}
			if call(t, p, light); !slow.evicted() || time.Since(start) != want {
				t.Errorf("evicted %v after %v, want after %v", slow.evicted(), time.Since(start), want)
			}
		})
	}
}

func TestReserveOutlastsTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := budget.New(oneFile, nil)
		if _, err := ledger.Hold(heavy, budget.Watch, oneFile, nil); err != nil {
			t.Fatal(err)
		}
		_, near := net.Pipe()
		if _, err := New(Options{Ledger: ledger, Cost: oneFile, Max: 9}).Admit(near, heavy); !errors.Is(err, ErrFull) {
			t.Errorf("without a reserve: %v", err)
		}
		p := New(Options{Ledger: ledger, Cost: oneFile, Max: 9, Reserved: 1})
		server := call(t, p, heavy)
		server.near.Detach()
		silent := call(t, p, heavy)
		if call(t, p, heavy); server.evicted() || !silent.evicted() {
			t.Errorf("evicted: the detached connection %v, the silent one %v", server.evicted(), silent.evicted())
		}
	})
}

func TestReceivedBytesAreCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := budget.New(budget.Cost{Bytes: 16 * readStep}, nil)
		c := call(t, New(Options{Ledger: ledger, Max: 1}), heavy)
		c.near.ChargeReads()
		_, _ = c.Write(make([]byte, 2*readStep))
		if synctest.Wait(); ledger.Usage(0).Used.Bytes != 4*readStep {
			t.Errorf("%+v is charged", ledger.Usage(0).Used)
		}
		if _, err := c.Write(make([]byte, 16*readStep)); err == nil || !c.evicted() || ledger.Usage(0).Used.Bytes != 0 {
			t.Errorf("beyond the budget: error %v, and %+v is charged", err, ledger.Usage(0).Used)
		}
	})
}

func TestUnreadResponseClosesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := call(t, New(Options{Max: 1, WriteTimeout: time.Second}), heavy)
		if _, err := c.near.Write([]byte{0}); !errors.Is(err, os.ErrDeadlineExceeded) || !c.evicted() {
			t.Errorf("error %v, closed %v", err, c.evicted())
		}
	})
}

func TestTakeConvergesOnEqualShares(t *testing.T) {
	ledger := budget.New(budget.Cost{}, nil)
	p, evicted := New(Options{Ledger: ledger, Kind: budget.Request, Cost: oneFile, Max: 8}), 0
	var all []*budget.Holding
	fill := func(client budget.Client) (n int) {
		for ; n < 100; n++ {
			s, err := p.Take(client, func() { evicted++ })
			if err != nil {
				break
			}
			all = append(all, s)
		}
		return n
	}
	if first, second := fill(heavy), fill(light); first != 8 || second != 4 || evicted != 4 {
		t.Errorf("the clients took %d and %d slots, with %d evictions", first, second, evicted)
	}
	for _, s := range all {
		s.Release()
	}
	if used := ledger.Usage(0).Used; used != (budget.Cost{}) || fill(heavy) != 8 {
		t.Errorf("%+v or a slot remains", used)
	}
	if u := ledger.Usage(0); u.Refusals != 3 || u.Evictions != 4 {
		t.Errorf("the ledger has recorded %+v", u.Totals)
	}
}

// A queuedConn is a handshake that waits for the node's CPU.
type queuedConn struct{ net.Conn }

func (queuedConn) Queued() bool { return true }

func TestQueuedHandshakeIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := New(Options{Max: 1}), time.Now()
		_, near := net.Pipe()
		queued, _ := p.Admit(queuedConn{near}, heavy)
		go func() { _, _ = queued.Read(make([]byte, 1)) }() // until it is evicted
		call(t, p, light)
		if n := p.opts.Ledger.Usage(0).Evictions; time.Since(start) != queuedAfter || n != 1 {
			t.Errorf("%d evictions were recorded after %v", n, time.Since(start))
		}
	})
}

// The test fails if the oldest handshake is evicted, which is the one that has just had its turn.
func TestQueuedHandshakeIsEvictedBeforeStartedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{Max: 2})
		first, _ := net.Pipe()
		started, _ := p.Admit(first, heavy)
		time.Sleep(time.Millisecond)
		second, _ := net.Pipe()
		queued, _ := p.Admit(queuedConn{second}, heavy)
		time.Sleep(busyAfter)
		call(t, p, light)
		if started.slot.Err() != nil || queued.slot.Err() == nil {
			t.Errorf("the started handshake: %v; the queued one: %v", started.slot.Err(), queued.slot.Err())
		}
	})
}
