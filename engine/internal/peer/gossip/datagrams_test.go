// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

type lanSocket struct {
	net.PacketConn
	lan     *lan
	address net.Addr
	inbox   chan memberlist.Packet
	closed  chan struct{}
}

func (l *lan) listen(name string) net.PacketConn {
	if l.hasUDP == nil || !l.hasUDP(name) {
		return nil
	}
	address := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(addressOf(name)))
	s := &lanSocket{lan: l, address: address, inbox: make(chan memberlist.Packet, 256), closed: make(chan struct{})}
	l.sockets.Store(addressOf(name), s)
	return s
}

func (s *lanSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	if other, ok := s.lan.sockets.Load(to.String()); ok && !s.lan.firewall.Load() {
		select {
		case other.(*lanSocket).inbox <- memberlist.Packet{Buf: b, From: s.address}:
		default:
		}
	}
	return len(b), nil
}

func (s *lanSocket) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case p := <-s.inbox:
		return copy(b, p.Buf), p.From, nil
	case <-s.closed:
		return 0, nil, net.ErrClosed
	}
}

func (*lanSocket) SetWriteDeadline(time.Time) error { return nil }

func (s *lanSocket) Close() error {
	close(s.closed)
	return nil
}

// The pool is too large for its connections to be reused, as the second half shows.
func TestProbesNeedNoHandshakes(t *testing.T) {
	tier.Need(t, tier.Long) // it runs 45 members
	onLAN(t, func(t *testing.T, l *lan) {
		l.hasUDP = func(string) bool { return true }
		a := l.start("a", "consul")
		for i := range 44 {
			l.start(string(rune('0'+i)), "node")
		}
		time.Sleep(150 * time.Second)
		changed := a.Changed()
		for _, blocked := range []bool{false, true} {
			l.firewall.Store(blocked)
			l.handshakes.Store(0)
			if err := a.broadcast(a.serf.Load(), "deploy", []byte("{}")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if n := l.handshakes.Load(); (n > 0) != blocked {
				t.Errorf("blocked is %v: %d handshakes in a minute", blocked, n)
			}
			if a.UDPBlocked() != blocked {
				t.Errorf("blocked is %v, but the pool reports the opposite", blocked)
			}
		}
		if a.Changed() != changed || len(a.Members()) != 45 {
			t.Errorf("the members have changed: %v", a.Members())
		}
	})
}

// Whatever stops datagrams, the next packet arrives within receiptTime. The test fails unless lost packets are repeated.
func TestPacketsFallBackToConnections(t *testing.T) {
	for name, tc := range map[string]struct {
		without string // the node that has no UDP socket
		change  func(l *lan, receiver *transport)
		delay   time.Duration
		dials   int32
	}{
		"datagrams work":         {},
		"no UDP at the sender":   {without: "a", dials: 1},
		"no UDP at the receiver": {without: "b", dials: 1},
		"a new firewall":         {change: func(l *lan, _ *transport) { l.firewall.Store(true) }, delay: receiptTime, dials: 1},
		"the receiver restarts":  {change: func(_ *lan, b *transport) { b.udp.forget("a") }, delay: receiptTime, dials: 1},
		"a revocation":           {change: func(l *lan, _ *transport) { l.distrust.Store(true) }, dials: 1},
	} {
		onLAN(t, func(t *testing.T, l *lan) {
			l.hasUDP = func(node string) bool { return node != tc.without }
			b := l.transport("b", nil)
			a := l.transport("a", b)
			send := func(within time.Duration) {
				start := time.Now()
				_, _ = a.WriteToAddress([]byte("ping"), memberlist.Address{Name: "b", Addr: addressOf("b")})
				if p := <-b.packets; string(p.Buf) != "ping" || time.Since(start) != within {
					t.Errorf("%s: %q arrived after %v", name, p.Buf, time.Since(start))
				}
				time.Sleep(3 * idleTime)
			}
			send(0)
			if tc.change != nil {
				tc.change(l, b)
			}
			send(tc.delay)
			if dials := l.handshakes.Load() - 1; dials != tc.dials {
				t.Errorf("%s: %d more handshakes", name, dials)
			}
			send(0)
		})
	}
}

// The test fails if every overdue receipt stops all datagrams until the next grant.
func TestOverdueReceipts(t *testing.T) {
	const small, large = maxUnfragmented, maxUnfragmented + 1
	for _, tc := range []struct {
		size                   int
		receipt                uint64 // arrives late; 1 is a repetition of an earlier one
		sendsSmall, sendsLarge bool
	}{{small, 1, false, false}, {large, 1, true, false}, {small, 2, true, true}, {large, 2, true, true}} {
		onLAN(t, func(t *testing.T, l *lan) {
			to := memberlist.Address{Name: "b", Addr: addressOf("b")}
			c := &channel{
				direction: direction{"b", true}, grant: newGrant(), trusted: func() bool { return true },
				to: netip.MustParseAddrPort(to.Addr), last: 1, timeout: receiptTime,
			}
			d := newDatagrams(&lanSocket{lan: l}, nil)
			d.add(c)
			lost := make(chan struct{})
			d.send(to, make([]byte, tc.size), func() { close(lost) })
			<-lost
			d.receive(c.grant.seal(kindReceipt, tc.receipt, nil))
			for size, want := range map[int]bool{small: tc.sendsSmall, large: tc.sendsLarge} {
				sent := d.send(to, make([]byte, size), func() {})
				if sent != want {
					t.Errorf("%+v: sending %d bytes returned %v", tc, size, sent)
				}
			}
		})
	}
}

// The test fails if only ascending numbers are accepted.
func TestReorderedDatagramsArriveOnce(t *testing.T) {
	g := newGrant()
	d := newDatagrams(&lanSocket{}, nil)
	d.add(&channel{grant: g, trusted: func() bool { return true }})
	random := rand.New(rand.NewPCG(1, 1))
	sent := map[uint64]bool{}
	var highest uint64
	for i := range uint64(2000) {
		number := 1 + i + random.Uint64N(2*reorderWindow)
		packet, _ := d.receive(g.seal(kindPacket, number, []byte("ping")))
		if want := !sent[number] && number+reorderWindow > highest; (packet != nil) != want {
			t.Fatalf("datagram %d after %d yields %q", number, highest, packet)
		}
		sent[number] = true
		highest = max(highest, number)
	}
}

// transport starts a transport that can dial one other.
func (l *lan) transport(name string, other *transport) *transport {
	udp := newDatagrams(l.listen(name), func(net.Conn, string) func() bool { return func() bool { return !l.distrust.Load() } })
	t := newTransport(func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		other.take(far, name)
		return &lanConn{Conn: near, lan: l}, nil
	}, udp, nil, 0)
	l.t.Cleanup(func() { _ = t.Shutdown() })
	if udp != nil {
		go udp.serve(t.deliver)
		l.t.Cleanup(func() { _ = udp.socket.Close() })
	}
	return t
}

// FuzzDatagram checks that only the unchanged datagram of a trusted node is accepted, and only once.
func FuzzDatagram(f *testing.F) {
	g := grant{grantVersion, 1, 2, 3}
	genuine := g.seal(kindPacket, 1, []byte("ping"))
	f.Add(genuine, true)
	f.Add(genuine, false)
	f.Add(g.seal(kindReceipt, 1, nil), true)
	for i := range genuine {
		changed := bytes.Clone(genuine)
		changed[i] ^= 2
		f.Add(changed, true)
		f.Add(genuine[:i], true)
	}
	f.Fuzz(func(t *testing.T, datagram []byte, trusted bool) {
		d := newDatagrams(&lanSocket{}, nil)
		d.add(&channel{grant: g, trusted: func() bool { return trusted }})
		for _, want := range []bool{trusted && bytes.Equal(datagram, genuine), false} {
			if packet, receipt := d.receive(datagram); (packet != nil) != want || (receipt != nil) != want {
				t.Errorf("the packet is %q, and the receipt %x", packet, receipt)
			}
		}
	})
}
