// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

const (
	hello = "\x16\x03\x01\x00\x05hello"
	// A starvedServer completes 100 handshakes per second.
	handshakeCost = 10 * time.Millisecond
	roundTrip     = 100 * time.Millisecond
)

// A starvedServer has one CPU, and gives each handshake a second.
type starvedServer struct {
	timeout            time.Duration
	gate               *cpugate.Gate
	cpu                chan struct{} // holds a value while it is in use
	started, completed atomic.Int64
}

// An arrival is a listener with one connection.
type arrival struct {
	net.Listener
	conn net.Conn
}

func (a arrival) Accept() (net.Conn, error) { return a.conn, nil }

type hostConn struct {
	net.Conn
	host int
}

func (c hostConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 1, byte(c.host>>8), byte(c.host))}
}

func (s *starvedServer) serve(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	for range 2 { // as crypto/tls does
		if _, err := conn.Read(make([]byte, len(hello)/2)); err != nil {
			return
		}
	}
	s.started.Add(1)
	s.cpu <- struct{}{}
	time.Sleep(handshakeCost)
	<-s.cpu
	_, _ = conn.Write([]byte{1})
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		s.completed.Add(1)
	}
}

func (s *starvedServer) call(host int, patience time.Duration) {
	near, far := net.Pipe()
	conn, _ := Listen(arrival{conn: hostConn{far, host}}, Options{Gate: s.gate, Timeout: s.timeout}).Accept()
	giveUp := time.AfterFunc(patience, func() {
		_ = near.Close()
		if conn.(*Conn).Queued() { // socket.PeerClosed does not work on a pipe
			_ = conn.Close()
		}
	})
	defer giveUp.Stop()
	var caller sync.WaitGroup
	defer caller.Wait()
	caller.Go(func() {
		_, _ = io.WriteString(near, hello)
		_, _ = near.Read(make([]byte, 1))
		time.Sleep(roundTrip)
		_, _ = near.Write([]byte{1})
	})
	s.serve(conn)
}

// The test fails if turns expire after a slice, if the wait counts toward the deadline, if each read takes a turn, or if
// late handshakes keep their place.
func TestOverloadWastesFewHandshakes(t *testing.T) {
	const callers = 2000
	for name, tc := range map[string]struct {
		hosts                  int
		gap, timeout, patience time.Duration
		completed, wasted      int64
	}{
		"a burst of patient callers":   {1, 0, 30 * time.Second, time.Minute, callers, 0},
		"a burst of nodes":             {callers, 0, PromptWait, 2 * time.Second, 145, 0},
		"twice too many nodes":         {callers, handshakeCost / 2, PromptWait, 2 * time.Second, 1100, 0},
		"twice too many hosts":         {callers, handshakeCost / 2, 30 * time.Second, 2 * time.Second, 1100, 60},
		"twice too many from one host": {1, handshakeCost / 2, 30 * time.Second, 2 * time.Second, 700, 500},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &starvedServer{timeout: tc.timeout, gate: cpugate.New(1, nil), cpu: make(chan struct{}, 1)}
			var calls sync.WaitGroup
			for i := range callers {
				calls.Go(func() { s.call(i%tc.hosts, tc.patience) })
				time.Sleep(tc.gap + time.Nanosecond) // no two events coincide
			}
			calls.Wait()
			completed := s.completed.Load()
			wasted := s.started.Load() - completed
			t.Logf("%s: %d completed, %d wasted", name, completed, wasted)
			if completed < tc.completed || wasted > tc.wasted {
				t.Errorf("%s: want at least %d completed, and at most %d wasted", name, tc.completed, tc.wasted)
			}
		})
	}
}
