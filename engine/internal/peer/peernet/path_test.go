// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// mesh is servers in memory, whose addresses are their names. Each echoes its connections for forwarding.
type mesh struct {
	t     *testing.T
	muxes map[string]*Mux

	mu        sync.Mutex
	listeners map[string]*Listener
	blocked   map[[2]string]bool // new connections
	open      map[[2]string][]net.Conn
	delay     func(size int) time.Duration // of what b writes to a; may be nil
	callers   []string                     // that the echo handler saw
}

// meshPort is the Network of one server.
type meshPort struct {
	*mesh
	name string
}

// Listen replaces any earlier listener, as a new process at the same address does.
func (p meshPort) Listen(address string) (net.Listener, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners[address] = NewListener(Addr(address))
	return p.listeners[address], nil
}

func (p meshPort) Dial(_ context.Context, address string) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pair := [2]string{min(p.name, address), max(p.name, address)}
	if p.blocked[pair] {
		return nil, errors.New("no route")
	}
	listener := p.listeners[address]
	if listener == nil {
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	p.open[pair] = append(p.open[pair], near)
	go listener.Offer(far, p.name)
	if p.name == "b" && address == "a" {
		return delayedConn{near, p.mesh}, nil
	}
	return near, nil
}

type delayedConn struct {
	net.Conn
	mesh *mesh
}

func (c delayedConn) Write(b []byte) (int, error) {
	c.mesh.mu.Lock()
	delay := c.mesh.delay
	c.mesh.mu.Unlock()
	if delay != nil {
		time.Sleep(delay(len(b)))
	}
	return c.Conn.Write(b)
}

var echoRoute = Route{KindForward, "default"}

// newMesh starts a, b and c, which list each other, and x. The rejecting ones support neither pings nor tunnels.
func newMesh(t *testing.T, rejecting ...string) *mesh {
	t.Helper()
	n := &mesh{t: t, muxes: map[string]*Mux{}, listeners: map[string]*Listener{}, blocked: map[[2]string]bool{}, open: map[[2]string][]net.Conn{}}
	names, servers := []string{"a", "b", "c", "x"}, []contract.Server{{Name: "a", Address: "a"}, {Name: "b", Address: "b"}, {Name: "c", Address: "c"}}
	for _, name := range names {
		m := NewMux(Options{ClusterID: "c", Node: name, Servers: servers, Network: meshPort{n, name}, Logger: hclog.NewNullLogger()})
		n.muxes[name] = m
		if err := m.Listen(name); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range names { // all listen before the first ping
		m := n.muxes[name]
		m.Handle(echoRoute, name, func(conn net.Conn, from string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.callers = append(n.callers, from)
			go func() { _, _ = io.Copy(conn, conn) }()
		})
		if name != "x" && !slices.Contains(rejecting, name) {
			m.WatchPaths()
		}
		m.Serve()
		t.Cleanup(m.Close)
	}
	time.Sleep(time.Second)
	return n
}

// block refuses new connections between two servers, or allows them again. With all, it also closes the open ones.
func (n *mesh) block(a, b string, blocked, all bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.blocked[[2]string{a, b}] = blocked
	if all {
		for _, conn := range n.open[[2]string{a, b}] {
			_ = conn.Close()
		}
	}
}

func (n *mesh) dial(from, to string) (net.Conn, error) {
	conn, err := n.muxes[from].Dial(n.t.Context(), Peer{to, to}, echoRoute)
	if err == nil {
		n.t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

func echoes(conn net.Conn) bool {
	if _, err := conn.Write([]byte{7}); err != nil {
		return false
	}
	b := make([]byte, 1)
	_, err := io.ReadFull(conn, b)
	return err == nil && b[0] == 7
}

func TestPathMovesToTunnelAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMesh(t)
		n.block("a", "b", true, true)
		time.Sleep(2 * suspectAfter)
		conn, err := n.dial("b", "a")
		if err != nil || !echoes(conn) {
			t.Fatalf("b does not reach a: %v", err)
		}
		if !slices.Equal(n.callers, []string{"b"}) {
			t.Errorf("a saw the callers %v", n.callers)
		}
		if got := n.muxes["b"].Problems(); len(got) != 1 || got[0].What != "server a is reachable only through server c" {
			t.Errorf("problems: %v", got)
		}
		for range 5 { // a flapping link
			n.block("a", "b", false, false)
			time.Sleep(restoreAfter / 2)
			n.block("a", "b", true, true)
			time.Sleep(restoreAfter / 2)
		}
		if !echoes(conn) {
			t.Error("the tunnel was closed although the direct link is unstable")
		}
		n.block("a", "b", false, false)
		time.Sleep(2 * restoreAfter)
		if got := n.muxes["b"].Problems(); len(got) != 0 || echoes(conn) {
			t.Errorf("the tunnel is still in use: %v", got)
		}
	})
}

func TestPathStaysDirect(t *testing.T) {
	for name, tc := range map[string]struct {
		rejecting []string
		fault     func(*mesh)
	}{
		"the far end rejects pings":           {[]string{"a"}, func(n *mesh) { n.block("a", "b", true, true) }},
		"the server in between rejects pings": {[]string{"c"}, func(n *mesh) { n.block("a", "b", true, true) }},
		"the server is isolated":              {nil, func(n *mesh) { n.block("a", "b", true, true); n.block("a", "c", true, true) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newMesh(t, tc.rejecting...)
				tc.fault(n)
				time.Sleep(3 * rejectedFor)
				if got := n.muxes["b"].Problems(); len(got) != 0 {
					t.Errorf("problems: %v", got[0])
				}
				if conn, err := n.dial("b", "c"); err != nil || !echoes(conn) {
					t.Errorf("b does not reach c: %v", err)
				}
			})
		})
	}
}

// Connections that work are not closed, because it may be impossible to replace them.
func TestPathWithoutNewConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMesh(t)
		established, err := n.dial("b", "a")
		if err != nil {
			t.Fatal(err)
		}
		n.block("a", "b", true, false)
		time.Sleep(2 * redialInterval)
		if conn, err := n.dial("b", "a"); err != nil || !echoes(conn) || !echoes(established) {
			t.Errorf("a new or an established connection does not work: %v", err)
		}
		n.block("a", "c", true, false)
		time.Sleep(3 * redialInterval)
		got := n.muxes["c"].Problems()
		if len(got) != 1 || got[0].What != "the link from server c to server a fails" || !strings.HasPrefix(got[0].Why, "new connections") || got[0].Failing {
			t.Errorf("problems: %v", got)
		}
		if !echoes(established) {
			t.Error("the established connection was closed when the tunnel failed")
		}
	})
}

// Under load, pings are prompt but probes time out. This must not count as a fault, which would make the server unready, or
// move the connections, which would abort a snapshot's transfer.
func TestPathUnderLoad(t *testing.T) {
	for name, slow := range map[string]func(size int) bool{
		"large packets are retransmitted": func(size int) bool { return size >= largeBytes },
		"handshakes wait":                 func(size int) bool { return size > 1 && size < largeBytes },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newMesh(t)
				established, err := n.dial("b", "a")
				if err != nil {
					t.Fatal(err)
				}
				end := time.Now().Add(time.Minute)
				n.mu.Lock()
				n.delay = func(size int) time.Duration {
					if slow(size) && time.Now().Before(end) {
						return 2 * minProbeTimeout
					}
					return 0
				}
				n.mu.Unlock()
				for ; time.Since(end) < 5*restoreAfter; time.Sleep(pathCheckInterval) {
					if link := n.muxes["b"].Endpoint("default").Link("a"); !link.Sends() || !echoes(established) {
						t.Errorf("%v before the load ends, the link is %+v, or its connection was closed", time.Until(end), link)
						break
					}
				}
				time.Sleep(time.Until(end) + 5*restoreAfter)
				if got := n.muxes["b"].Problems(); len(got) > 0 {
					t.Errorf("problems after the load: %v", got)
				}
			})
		})
	}
}

func TestEvidence(t *testing.T) {
	for e, want := range map[evidence]Fault{
		{silent: true}:                               Unreachable,
		{silent: true, stalled: true}:                Unreachable, // a paused server accepts connections
		{stalled: true, lost: true}:                  NoFault,     // a link with long queues
		{pings: true, stalled: true, late: true}:     NoFault,     // a link that drops packets at random
		{pings: true, stalled: true, connects: true}: NoFault,
		{pings: true}:                                NoNewConnections,
		{pings: true, stalled: true}:                 NoNewConnections, // a server that is busy with handshakes, or has no file descriptors left
		{pings: true, stalled: true, lost: true}:     LargePacketLoss,
	} {
		if got := e.fault(); got != want {
			t.Errorf("%+v: fault %d, want %d", e, got, want)
		}
	}
}

func TestTunnelTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMesh(t)
		b := n.muxes["b"]
		for target, allowed := range map[string]bool{"a": true, "x": false, "b": false, "c": false} {
			l := b.newLink(t.Context(), Peer{target, target}, Peer{"c", "c"})
			if _, err := b.dial(t.Context(), l.connect, l.to, echoRoute); (err == nil) != allowed {
				t.Errorf("a tunnel from b through c to %s: %v", target, err)
			}
		}
		if KindDiagnostics.forClientNodes() || KindDiagnostics.anonymous() {
			t.Error("diagnostics are not restricted to the cluster's servers")
		}
		for _, kind := range []Kind{KindPing, KindTunnel} {
			if kind.forClientNodes() || kind.open() {
				t.Errorf("kind %d is not restricted to listed servers", kind)
			}
		}
	})
}

// The test fails if a test that ends just after its tick is repeated a step late.
func TestNewConnectionsAreTestedOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMesh(t)
		pair := [2]string{"a", "b"}
		n.mu.Lock()
		n.delay = func(int) time.Duration { return time.Millisecond }
		before := len(n.open[pair])
		n.mu.Unlock()
		time.Sleep(10 * redialInterval)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.delay = nil
		if got := len(n.open[pair]) - before; got != 20 {
			t.Errorf("%d connections in ten intervals, want ten in each direction", got)
		}
	})
}
