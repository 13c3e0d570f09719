// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// mesh is servers in memory, whose addresses are their names. Each echoes its connections for forwarding.
type mesh struct {
	t         *testing.T
	muxes     map[string]*Mux
	listeners map[string]*Listener

	mu      sync.Mutex
	blocked map[[2]string]bool // new connections
	open    map[[2]string][]net.Conn
	callers []string // that the echo handler saw
}

// meshPort is the Network of one server.
type meshPort struct {
	*mesh
	name string
}

func (p meshPort) Listen(address string) (net.Listener, error) { return p.listeners[address], nil }

func (p meshPort) Dial(_ context.Context, address string) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pair := [2]string{min(p.name, address), max(p.name, address)}
	if p.blocked[pair] {
		return nil, errors.New("no route")
	}
	near, far := net.Pipe()
	p.open[pair] = append(p.open[pair], near)
	go p.listeners[address].Offer(far, p.name)
	return near, nil
}

var echoRoute = Route{KindForward, "default"}

// newMesh starts a, b and c, which list each other, and x. The released ones support neither pings nor tunnels.
func newMesh(t *testing.T, released ...string) *mesh {
	t.Helper()
	n := &mesh{t: t, muxes: map[string]*Mux{}, listeners: map[string]*Listener{}, blocked: map[[2]string]bool{}, open: map[[2]string][]net.Conn{}}
	names, servers := []string{"a", "b", "c", "x"}, []contract.Server{{Name: "a", Address: "a"}, {Name: "b", Address: "b"}, {Name: "c", Address: "c"}}
	for _, name := range names {
		n.listeners[name] = NewListener(Addr(name))
	}
	for _, name := range names {
		m := NewMux(Options{ClusterID: "c", Node: name, Servers: servers, Network: meshPort{n, name}, Logger: hclog.NewNullLogger()})
		n.muxes[name] = m
		if err := m.Listen(name); err != nil {
			t.Fatal(err)
		}
		m.Handle(echoRoute, name, func(conn net.Conn, from string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.callers = append(n.callers, from)
			go func() { _, _ = io.Copy(conn, conn) }()
		})
		if name != "x" && !slices.Contains(released, name) {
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
		released []string
		fault    func(*mesh)
	}{
		"the far end is a released version":           {[]string{"a"}, func(n *mesh) { n.block("a", "b", true, true) }},
		"the server in between is a released version": {[]string{"c"}, func(n *mesh) { n.block("a", "b", true, true) }},
		"open connections deliver data":               {nil, func(n *mesh) { n.block("a", "b", true, false) }},
		"the server is isolated":                      {nil, func(n *mesh) { n.block("a", "b", true, true); n.block("a", "c", true, true) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newMesh(t, tc.released...)
				tc.fault(n)
				time.Sleep(3 * unsupportedFor)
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
		for _, kind := range []Kind{KindPing, KindTunnel} {
			if kind.forClientNodes() || kind.open() {
				t.Errorf("kind %d is not restricted to listed servers", kind)
			}
		}
	})
}
