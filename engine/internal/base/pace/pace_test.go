// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pace

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/budget"
)

var heavy, light = budget.Token("heavy"), budget.Token("light")

// lateBy returns a pacer whose node is always this late.
func lateBy(d time.Duration) *Pacer { return NewMeasuring(func(time.Time) time.Duration { return d }) }

func TestShareFollowsTheDelay(t *testing.T) {
	for _, tc := range []struct {
		name   string
		share  share
		late   time.Duration
		shared bool
		want   share
	}{
		{"on time", 1, time.Millisecond, true, 1.05},
		{"late for other clients", 1, 2500 * time.Microsecond, true, 0.7},
		{"not late for a sole client", 1, 20 * time.Millisecond, false, 1.05},
		{"late for raft", 1, 50 * time.Millisecond, false, 0.5},
		{"one pause does not take everything", 1, time.Second, true, 0.25},
		{"the minimum", minShare, time.Second, true, minShare},
	} {
		if got := tc.share.next(tc.late, tc.shared); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}

// A client with eight connections, each of which could keep a CPU busy, gets all of that or only the minimum.
func TestBusyClientIsPacedOnlyUnderShortage(t *testing.T) {
	const work, connections, duration = 2 * time.Millisecond, 8, 4 * time.Second
	for _, tc := range []struct {
		name          string
		late          time.Duration
		others, paced bool
	}{
		{"the node keeps up", time.Millisecond, true, false},
		{"a short delay harms nobody else", 10 * time.Millisecond, false, false},
		{"a short delay harms another client", 10 * time.Millisecond, true, true},
		{"a long delay harms raft", 200 * time.Millisecond, false, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, end := lateBy(tc.late), time.Now().Add(duration)
				var done atomic.Int64
				var wg sync.WaitGroup
				for range connections {
					wg.Go(func() {
						for ; time.Now().Before(end); time.Sleep(work) {
							p.Notice(heavy, budget.Client{})
							p.Charge(heavy, Requests, work)
							p.Await(t.Context(), heavy)
							done.Add(int64(work))
						}
					})
				}
				for ; tc.others && time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
					start := time.Now()
					p.Notice(light, budget.Client{})
					p.Charge(light, Requests, time.Millisecond)
					if p.Await(t.Context(), light); time.Since(start) > 0 {
						t.Errorf("the light client waited %v", time.Since(start))
					}
				}
				wg.Wait()
				got, least := time.Duration(done.Load()), minShare.of(duration)
				if tc.paced && (got < least || got > least+time.Second) || !tc.paced && got != connections*duration {
					t.Errorf("the client caused %v of work in %v", got, duration)
				}
				time.Sleep(2 * window)
				if p.measuring.Load() {
					t.Error("the pacer still measures although no client is busy")
				}
			})
		})
	}
}

// indebted returns a pacer to which a client owes a minute at the smallest share.
func indebted(c budget.Client, lane Lane) *Pacer {
	p := lateBy(time.Second)
	p.Charge(c, lane, 2*freeWork)
	time.Sleep(20 * tick)
	p.Charge(c, lane, minShare.of(time.Minute))
	return p
}

func TestClientFarAheadIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := indebted(heavy, Requests), time.Now()
		if refusal := p.Refusal(heavy); refusal == nil || refusal.Limit != CPU {
			t.Errorf("the busy client got %v", refusal)
		}
		if refusal := p.Refusal(light); refusal != nil {
			t.Errorf("another client got %v", refusal)
		}
		if err := p.Admit(t.Context(), heavy, DNS, time.Millisecond, time.Second); err != nil || time.Since(start) > 0 {
			t.Errorf("another lane of the client waited %v: %v", time.Since(start), err)
		}
		if p.Await(t.Context(), heavy); time.Since(start) != MaxWait {
			t.Errorf("a response was held back for %v, want %v", time.Since(start), MaxWait)
		}
		time.Sleep(time.Minute)
		if refusal := p.Refusal(heavy); refusal != nil {
			t.Errorf("after paying, the client got %v", refusal)
		}
	})
}

// The test fails if the share stays unlimited until the measurement has run.
func TestOverdueMeasurementStopsABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const work = time.Millisecond
		idle := make(chan struct{})
		p := NewMeasuring(func(time.Time) time.Duration { <-idle; return 0 })
		var admitted atomic.Int64
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() {
				if p.Admit(t.Context(), heavy, APIHandshakes, work, time.Minute) == nil {
					admitted.Add(1)
				}
			})
			time.Sleep(work / time.Duration(p.unlimited))
		}
		if got, most := time.Duration(admitted.Load())*work, freeWork+p.unlimited.of(2*tick+soleDelay); got > most {
			t.Errorf("%v of work was admitted without a measurement, want at most %v", got, most)
		}
		close(idle)
		if wg.Wait(); admitted.Load() != 1000 {
			t.Errorf("%d of 1000 were admitted in the end", admitted.Load())
		}
	})
}

func TestBurstOfHeadersIsRefusedOnlyUnderShortage(t *testing.T) {
	const work, burst = time.Millisecond, 100
	for _, tc := range []struct {
		name         string
		late, bodies time.Duration
		want         int
	}{
		{"the node keeps up", 0, 0, burst},
		{"the node is short of CPU time", time.Second, 0, int(maxHeaderWork/work) + 1},
		{"bodies do not count as headers", time.Second, 2 * maxHeaderWork, int(maxHeaderWork/work) + 1},
		{"the client is far ahead", time.Second, time.Minute, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, got := lateBy(tc.late), 0
				_ = p.ChargeHeaders(heavy, freeWork+1)
				time.Sleep(window - tick/2) // that is paid, and the client is still busy
				p.Charge(heavy, Requests, tc.bodies)
				for range burst {
					if p.ChargeHeaders(heavy, work) == nil {
						got++
					}
				}
				if got != tc.want {
					t.Errorf("%d parts were accepted, want %d", got, tc.want)
				}
				if refusal := p.ChargeHeaders(light, work); refusal != nil {
					t.Errorf("another client got %v", refusal)
				}
			})
		})
	}
}

func TestStopEndsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := indebted(heavy, Requests), time.Now()
		go p.Stop()
		if p.Await(context.Background(), heavy); time.Since(start) > tick {
			t.Errorf("a response was held back for %v", time.Since(start))
		}
	})
}

// pipeListener accepts one end of a pipe. Its address is the zero Client.
type pipeListener struct {
	net.Listener
	conn net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) { return l.conn, nil }

func TestHandshakeWaitsForItsTurn(t *testing.T) {
	const timeout = 3 * time.Second
	for _, tc := range []struct {
		name   string
		exempt bool
		before func(net.Conn)
		waits  time.Duration
		err    error
	}{
		{"until the timeout", false, func(net.Conn) {}, timeout, net.ErrClosed},
		{"until it is evicted", false, func(c net.Conn) { time.AfterFunc(time.Second, func() { _ = c.Close() }) }, time.Second, net.ErrClosed},
		{"not if it is exempt", true, func(net.Conn) {}, 0, nil},
		{"not after the server's response", false, func(c net.Conn) { _, _ = c.Write([]byte{1}) }, 0, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				defer func() { _ = client.Close() }()
				go func() { _, _ = client.Write([]byte{1}) }()
				go func() { _, _ = client.Read(make([]byte, 1)) }()
				h := Handshakes{Lane: APIHandshakes, Timeout: timeout, Exempt: func(budget.Client) bool { return tc.exempt }}
				conn, err := indebted(budget.Client{}, APIHandshakes).Listen(pipeListener{conn: server}, h).Accept()
				if err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				tc.before(conn)
				if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, tc.err) || time.Since(start) != tc.waits {
					t.Errorf("the read returned %v after %v, want %v after %v", err, time.Since(start), tc.err, tc.waits)
				}
			})
		})
	}
}
