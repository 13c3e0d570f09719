// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

func clientOf(host int) budget.Client {
	return budget.Remote(hostConn{host: host}.RemoteAddr().String())
}

// accept returns both ends of a connection from a host.
func accept(host int, o Options) (near net.Conn, accepted *Conn) {
	near, far := net.Pipe()
	conn, _ := Listen(arrival{conn: hostConn{far, host}}, o).Accept()
	return near, conn.(*Conn)
}

func TestCrowd(t *testing.T) {
	const callers = 100
	for name, tc := range map[string]struct {
		hosts  int
		late   time.Duration // how overdue the probe is
		queued bool
		want   int
	}{
		"an idle server":         {callers, maxLateness, false, callers},
		"one that is behind":     {callers, 2 * maxLateness, false, MinHostsPerSecond},
		"one with a long queue":  {callers, 0, true, MinHostsPerSecond},
		"few hosts call it much": {MinHostsPerSecond, 2 * maxLateness, true, callers},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewCrowd()
			count := func(queued bool, now time.Time) (admitted int) {
				for i := range callers {
					if c.admit(clientOf(i%tc.hosts), queued, now) {
						admitted++
					}
				}
				return admitted
			}
			c.admit(clientOf(0), false, time.Now())
			if got := count(tc.queued, time.Now().Add(lagProbe+tc.late)); got != tc.want {
				t.Errorf("%s: %d are admitted, want %d", name, got, tc.want)
			}
			time.Sleep(2 * behindFor)
			if got := count(false, time.Now()); got != callers {
				t.Errorf("%s: %d are admitted afterwards", name, got)
			}
		})
	}
}

// A refusal makes a client node back off, which would lengthen a failover that the server has the CPU time for.
func TestCrowdWaitsForTheServerToCatchUp(t *testing.T) {
	const callers = 300
	for name, tc := range map[string]struct {
		past, left time.Duration // of the time for which the process is behind
		want       int64
	}{
		"it catches up":               {0, crowdWait / 2, callers},
		"it stays behind":             {0, 2 * crowdWait, MinHostsPerSecond},
		"it has been behind for long": {crowdWait, crowdWait / 2, MinHostsPerSecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			crowd, gate := NewCrowd(), cpugate.New(1, nil)
			for at := -tc.past; at <= tc.left-behindFor; at += maxLateness { // late probes
				crowd.mu.wakes = time.Now().Add(at - 2*maxLateness)
				crowd.checkProbeLocked(time.Now().Add(at))
			}
			crowd.mu.wakes = time.Time{}
			var admitted atomic.Int64
			var handshakes sync.WaitGroup
			for host := range callers {
				_, conn := accept(host, Options{Gate: gate, Timeout: PromptWait})
				handshakes.Go(func() {
					defer conn.Close()
					if conn.awaitTurn() && conn.Admit(crowd, false) && conn.turn.Load() != nil {
						admitted.Add(1)
					}
				})
			}
			handshakes.Wait()
			if admitted.Load() != tc.want {
				t.Errorf("%s: %d are admitted, want %d", name, admitted.Load(), tc.want)
			}
		})
	}
}

// The gate's other work is what the server must catch up with.
func TestWaitingHostHoldsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crowd := NewCrowd()
		for host := range MinHostsPerSecond {
			crowd.admit(clientOf(host), false, time.Now())
		}
		crowd.mu.late, crowd.mu.since = time.Now(), time.Now()
		_, conn := accept(MinHostsPerSecond, Options{Gate: cpugate.New(1, nil), Timeout: PromptWait})
		defer conn.Close()
		admitted := make(chan bool)
		go func() { admitted <- conn.awaitTurn() && conn.Admit(crowd, false) }()
		synctest.Wait()
		if holds := conn.turn.Load() != nil; holds || !conn.Queued() {
			t.Errorf("the host waits: %t; it holds a turn: %t", conn.Queued(), holds)
		}
		if !<-admitted {
			t.Error("it was refused, although the server caught up")
		}
	})
}
