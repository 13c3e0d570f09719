// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A socket carries a node's datagrams in memory, and obeys the cuts of the network. A node.Network that wraps a view has none,
// so its node gossips over connections.
type socket struct {
	net.PacketConn // nil: gossip calls no other method
	view           *view
	address        net.Addr
	inbox          chan datagram // from other sockets, which drop what does not fit; never closed
	closed         chan struct{}
	closing        sync.Once
	sent           atomic.Int64
}

type datagram struct {
	payload []byte
	from    net.Addr
}

// ListenPacket implements peernet.PacketNetwork.
func (v *view) ListenPacket(address string) (net.PacketConn, error) {
	local, err := net.ResolveUDPAddr("udp", address)
	if err != nil {
		return nil, err
	}
	s := &socket{view: v, address: local, inbox: make(chan datagram, 256), closed: make(chan struct{})}
	v.net.mu.Lock()
	defer v.net.mu.Unlock()
	v.net.sockets[v.node] = s
	return s, nil
}

// WriteTo implements net.PacketConn.
func (s *socket) WriteTo(b []byte, to net.Addr) (int, error) {
	s.sent.Add(1)
	n := s.view.net
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := n.names[to.String()]
	between := pair(s.view.node, peer)
	receiver := n.sockets[peer]
	if receiver == nil || n.cut[between] || n.hello[between] || n.sockets[s.view.node] != s {
		return len(b), nil
	}
	d := datagram{bytes.Clone(b), s.address}
	time.AfterFunc(hop, func() {
		select {
		case receiver.inbox <- d:
		default:
		}
	})
	return len(b), nil
}

// ReadFrom implements net.PacketConn.
func (s *socket) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case d := <-s.inbox:
		return copy(b, d.payload), d.from, nil
	case <-s.closed:
		return 0, nil, net.ErrClosed
	}
}

// SetWriteDeadline implements net.PacketConn. Writes never block.
func (*socket) SetWriteDeadline(time.Time) error { return nil }

// Close implements net.PacketConn.
func (s *socket) Close() error {
	s.closing.Do(func() { close(s.closed) })
	n := s.view.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sockets[s.view.node] == s {
		delete(n.sockets, s.view.node)
	}
	return nil
}
