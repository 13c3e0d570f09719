// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// A smallPort is the server port of node a, with 4 slots for handshakes and 8 for gossip. All callers have one address.
type smallPort struct {
	TCP
	ln  *Listener
	mux *Mux
}

func (p *smallPort) Listen(string) (net.Listener, error) { return p.ln, nil }

func newSmallPort(t *testing.T, ledger *budget.Ledger) *smallPort {
	t.Helper()
	p := &smallPort{ln: NewListener(Addr("a:1"))}
	p.mux = NewMux(Options{Node: "a", Servers: []contract.Server{{Name: "b"}}, Network: p, Logger: hclog.NewNullLogger(), Ledger: ledger, Descriptors: 32})
	for _, kind := range []Kind{KindRaft, KindGossip} {
		p.mux.Handle(Route{Kind: kind}, "a", func(net.Conn, string) {})
	}
	if err := p.mux.Listen(""); err != nil {
		t.Fatal(err)
	}
	p.mux.Serve()
	t.Cleanup(p.mux.Close)
	return p
}

func (p *smallPort) connect() net.Conn {
	near, far := net.Pipe()
	go p.ln.Offer(far, "")
	return near
}

func introduceAs(node string, conn net.Conn, kind Kind) error {
	_, refusal := (&Mux{node: node}).introduce(conn, "", Peer{ID: "a"}, Route{Kind: kind}, permit{}.id)
	return refusal
}

func TestBurstOfHandshakesQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers = 100
		p, errs := newSmallPort(t, nil), make(chan error, callers)
		for range callers {
			go func() {
				conn := p.connect()
				time.Sleep(50 * time.Millisecond)
				errs <- introduceAs("b", conn, KindRaft)
			}()
		}
		for range callers {
			if err := <-errs; err != nil {
				t.Errorf("a caller of the burst: %v", err)
			}
		}
	})
}

func TestSilentCallersDoNotLockOutAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers = 12
		full := budget.New(budget.Cost{Bytes: 1}, nil)
		p, closed := newSmallPort(t, full), make(chan error, callers)
		for range callers {
			go func() { _, err := io.ReadAll(p.connect()); closed <- err }()
		}
		synctest.Wait()
		start := time.Now()
		if err := introduceAs("b", p.connect(), KindRaft); err != nil || time.Since(start) > 500*time.Millisecond {
			t.Errorf("the server's handshake took %v: %v", time.Since(start), err)
		}
		if synctest.Wait(); len(closed) < callers-4 {
			t.Errorf("%d of %d silent callers were disconnected", len(closed), callers)
		}
	})
}

// A remoteConn is a connection from a given address.
type remoteConn struct {
	net.Conn
	from Addr
}

func (c remoteConn) RemoteAddr() net.Addr { return c.from }

func TestManyAddressesDoNotEvictAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSmallPort(t, nil)
		p.mux.SetServers([]contract.Server{{Name: "b", Address: "192.0.2.1:8300"}})
		var conns []net.Conn
		for _, from := range []Addr{"192.0.2.1:1", "192.0.2.1:2", "192.0.2.2:1", "192.0.2.3:1", "192.0.2.4:1"} {
			near, far := net.Pipe()
			p.ln.Offer(remoteConn{far, from}, "")
			conns = append(conns, near)
		}
		time.Sleep(HandshakeTimeout / 2)
		for i, conn := range conns[:2] {
			if err := introduceAs("b", conn, KindRaft); err != nil {
				t.Errorf("connection %d of the server: %v", i, err)
			}
		}
	})
}

func TestHandshakesOfServersDoNotWaitForTheirTurn(t *testing.T) {
	const server, other Addr = "192.0.2.1:1", "192.0.2.2:1"
	for from, want := range map[Addr]time.Duration{server: 0, other: HandshakeTimeout} {
		synctest.Test(t, func(t *testing.T) {
			closed := cpugate.New(0, nil)
			p := &smallPort{ln: NewListener(Addr("a:1"))}
			mux := NewMux(Options{
				Node: "a", Servers: []contract.Server{{Name: "b", Address: string(server)}}, Network: p, Security: noCerts{}, Gate: closed, Logger: hclog.NewNullLogger(),
			})
			if err := mux.Listen(""); err != nil {
				t.Fatal(err)
			}
			mux.Serve()
			defer mux.Close()
			near, far := net.Pipe()
			p.ln.Offer(remoteConn{far, from}, "")
			start := time.Now()
			_, _ = io.WriteString(near, "not TLS") // the server closes the connection when it has looked at this
			_, _ = io.ReadAll(near)
			if got := time.Since(start); got != want {
				t.Errorf("the handshake from %s ended after %v, want %v", from, got, want)
			}
		})
	}
}

func TestOnlyGossipOfClientNodesStaysCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := budget.New(budget.Cost{}, nil)
		p := newSmallPort(t, ledger)
		for _, step := range []struct {
			node string
			kind Kind
			want int
		}{{"b", KindRaft, 0}, {"b", KindGossip, 0}, {"client", KindGossip, 8}} {
			for range 10 {
				if err := introduceAs(step.node, p.connect(), step.kind); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(HandshakeTimeout)
			if got := ledger.Usage(0).Used.Descriptors; got != step.want {
				t.Errorf("%+v: %d descriptors are charged", step, got)
			}
		}
	})
}

func TestUseOf(t *testing.T) {
	for _, tc := range []struct {
		kind   Kind
		listed bool
		want   string
	}{
		{KindAPI, false, "relay"},
		{KindGossip, false, "gossip"},
		{KindGossip, true, "server"},
		{KindDiscovery, false, "server"},
	} {
		if got := useOf(tc.kind, tc.listed); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestWhoSkipsTheQueue(t *testing.T) {
	for name, tc := range map[string]struct {
		node  string
		kind  Kind
		every time.Duration
		want  bool
	}{
		"a server":                   {"b", KindRaft, time.Second, true},
		"a refused caller":           {"b", KindRefill, 0, false},
		"a client node that gossips": {"web", KindGossip, 0, false},
		"one that reconnects":        {"web", KindAPI, 200 * time.Millisecond, false},
		"one without streams":        {"web", KindAPI, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newSmallPort(t, nil)
			for _, kind := range []Kind{KindAPI, KindGossip} {
				p.mux.Handle(Route{Kind: kind}, "a", func(conn net.Conn, _ string) {
					time.AfterFunc(time.Millisecond, func() { _ = conn.Close() })
				})
			}
			const from Addr = "192.0.2.1:1"
			for range 2 * busyConnections {
				near, far := net.Pipe()
				p.ln.Offer(remoteConn{far, from}, "")
				if err := introduceAs(tc.node, near, tc.kind); (err != nil) != (tc.kind == KindRefill) {
					t.Fatalf("%s: the handshake returns %v", name, err)
				}
				time.Sleep(tc.every)
			}
			synctest.Wait()
			address := budget.Remote(string(from))
			if got := p.mux.skipsQueue(address); got != tc.want {
				t.Errorf("%s: got %t", name, got)
			}
			time.Sleep(trustedFor)
			if p.mux.skipsQueue(address) {
				t.Errorf("%s: the address stays exempt without another handshake", name)
			}
		})
	}
}

func TestClientNodeWaitsForAStartingServer(t *testing.T) {
	for start, want := range map[time.Duration]error{2 * time.Second: nil, time.Minute: ErrRejected} {
		synctest.Test(t, func(t *testing.T) {
			p := newSmallPort(t, nil)
			p.mux.SetServers(nil)
			p.mux.WatchPaths()
			time.AfterFunc(start, func() { p.mux.Handle(Route{Kind: KindAPI}, "a", func(net.Conn, string) {}) })
			if err := introduceAs("web", p.connect(), KindAPI); !errors.Is(err, want) {
				t.Errorf("the start takes %v: got %v, want %v", start, err, want)
			}
		})
	}
}
