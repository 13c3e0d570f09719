// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package netns connects network namespaces through TUN devices, and delays or drops the IP packets between them.
// Unlike with a proxy, processes see the kernel's own retransmissions, keepalives and connection timeouts.
//
// It needs root. The namespaces have no route to anything else, and disappear with the processes that use them.
package netns

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/delay"
)

// Network is a set of hosts. It is safe for concurrent use.
type Network struct {
	Hosts []*Host

	links   map[route]*link
	running sync.WaitGroup
}

type route struct{ from, to netip.Addr }

// link carries packets in one direction.
type link struct {
	to    *Host
	delay atomic.Int64
	// packets is created for the first delayed packet, because a line is large and a network has many links. Only the
	// goroutine that forwards the sender's packets uses it.
	packets *delay.Line[[]byte]

	mu      sync.Mutex
	filters []*filter // one per active fault
}

// filter reports whether an IPv4 packet is dropped.
type filter func(packet []byte) bool

// Addr returns the address of the host with an index. It is the same in every network.
func Addr(host int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(host + 1)}) }

// New creates a network of hosts with addresses in 192.0.2.0/24.
func New(hosts int) (*Network, error) {
	n := &Network{links: map[route]*link{}}
	for i := range hosts {
		h, err := newHost(Addr(i))
		if err != nil {
			n.Close()
			return nil, err
		}
		n.Hosts = append(n.Hosts, h)
	}
	for _, from := range n.Hosts {
		for _, to := range n.Hosts {
			n.links[route{from.Addr, to.Addr}] = &link{to: to}
		}
	}
	for _, h := range n.Hosts {
		n.running.Go(func() { n.forward(h) })
	}
	return n, nil
}

// Close stops forwarding and releases the namespaces.
func (n *Network) Close() {
	for _, h := range n.Hosts {
		h.close()
	}
	n.running.Wait()
	for _, l := range n.links {
		if l.packets != nil {
			l.packets.Close()
		}
	}
}

// SetDelay sets the one-way delay between any two hosts.
func (n *Network) SetDelay(d time.Duration) {
	for _, l := range n.links {
		l.delay.Store(int64(d))
	}
}

// SetRoundTrip sets the round-trip time between two hosts.
func (n *Network) SetRoundTrip(a, b *Host, d time.Duration) {
	n.links[route{a.Addr, b.Addr}].delay.Store(int64(d / 2))
	n.links[route{b.Addr, a.Addr}].delay.Store(int64(d / 2))
}

// Drop drops packets in one direction with a probability until restore is called. A probability of 1 cuts the link.
func (n *Network) Drop(from, to *Host, probability float64) (restore func()) {
	return n.filter(from, to, func([]byte) bool { return rand.Float64() < probability })
}

// DropLarge drops the packets above a size in one direction, without an ICMP error, until restore is called.
func (n *Network) DropLarge(from, to *Host, size int) (restore func()) {
	return n.filter(from, to, func(packet []byte) bool { return len(packet) > size })
}

// Firewall drops the packets from one host to a TCP or UDP port of another until restore is called.
func (n *Network) Firewall(from, to *Host, port uint16) (restore func()) {
	return n.filter(from, to, func(packet []byte) bool { return headerOf(packet).destination == port })
}

func (n *Network) filter(from, to *Host, f filter) (restore func()) {
	l := n.links[route{from.Addr, to.Addr}]
	l.mu.Lock()
	defer l.mu.Unlock()
	l.filters = append(l.filters, &f)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.filters = slices.DeleteFunc(l.filters, func(other *filter) bool { return other == &f })
	}
}

func (l *link) drops(packet []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.filters, func(f *filter) bool { return (*f)(packet) })
}

// send delivers a packet after the link's delay, and keeps the order of packets when that changes.
func (l *link) send(packet []byte) {
	d := time.Duration(l.delay.Load())
	if l.packets == nil && d == 0 {
		l.deliver(packet)
		return
	}
	if l.packets == nil {
		var err error
		l.packets, err = delay.New(l.deliver)
		if err != nil {
			return // the packet is lost, and the next one tries again
		}
	}
	l.packets.Put(bytes.Clone(packet), d)
}

func (l *link) deliver(packet []byte) { _, _ = l.to.tun.Write(packet) } // a failed write is a lost packet

// forward passes on the IPv4 packets that a host sends, until its device is closed.
func (n *Network) forward(from *Host) {
	b := make([]byte, mtu)
	for {
		size, err := from.tun.Read(b)
		if err != nil {
			return
		}
		if size < 20 || b[0]>>4 != 4 {
			continue
		}
		destination := netip.AddrFrom4([4]byte(b[16:20]))
		if l := n.links[route{from.Addr, destination}]; l != nil && !l.drops(b[:size]) {
			l.send(b[:size])
		}
	}
}
