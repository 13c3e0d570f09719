// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// receiptTime is how much longer than two round trips a receipt may take. A ping and its response can both be repeated
	// on a connection within the timeout of a probe.
	receiptTime = 100 * time.Millisecond
	// maxDatagram exceeds a sealed packet of packetSize.
	maxDatagram = 2 * packetSize
	// maxUnfragmented is the largest packet that, sealed and with the headers of UDP and IPv6, fits the smallest MTU of IPv6.
	maxUnfragmented = 1280 - 48 - headBytes - tagBytes
	// reorderWindow is the number of bits in channel.seen.
	reorderWindow = 64
	// maxChannels limits the memory for nodes that never become members. Each member needs two.
	maxChannels = 1 << 15
)

// datagrams carries packets over UDP, with keys that were exchanged on connections or derived. A packet without a receipt is
// repeated on a connection, which covers a firewall, a lost fragment and a restarted node alike. It is safe for concurrent use.
type datagrams struct {
	socket  net.PacketConn
	recheck Recheck
	// salt is this node's, and saltOf returns another's. Both are empty for a node that accepts no derived grants.
	salt   string
	saltOf func(node string) string

	mu struct {
		sync.Mutex
		byPeer map[direction]*channel
		byID   map[grantID]*channel // Invariant: it has the same channels

		fleetKeys  []*fleetKey
		dropped    map[fleetSecret]time.Time
		hasReceipt bool // from any node
	}
}

// A direction is the way to a node, or the way from it.
type direction struct {
	node     string
	outgoing bool
}

// A channel is one end of a grant. The mutex of datagrams guards the fields from last on.
type channel struct {
	direction
	grant   grant
	trusted func() bool
	to      netip.AddrPort // if it is outgoing
	salt    string         // of the receiver when it was opened, if it is outgoing
	opened  time.Time

	last    uint64                 // the highest number of a datagram
	seen    uint64                 // if it is incoming, bit n is set once datagram last-n has arrived
	timeout time.Duration          // for a receipt; 0 before the first has arrived
	pending map[uint64]*time.Timer // by number; nil while it is empty
	// The numbers of the last datagrams whose receipts are overdue, or 0. Large ones count separately, because some networks
	// drop only fragments.
	overdue, overdueLarge uint64
}

// newDatagrams returns nil without a socket.
func newDatagrams(socket net.PacketConn, recheck Recheck) *datagrams {
	if socket == nil {
		return nil
	}
	d := &datagrams{socket: socket, recheck: recheck, saltOf: func(string) string { return "" }}
	d.mu.byPeer = map[direction]*channel{}
	d.mu.byID = map[grantID]*channel{}
	d.mu.dropped = map[fleetSecret]time.Time{}
	return d
}

// add replaces the channel of a direction. It returns false if the ID is in use, which another node could cause on purpose.
func (d *datagrams) add(c *channel) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.addLocked(c)
}

func (d *datagrams) addLocked(c *channel) bool {
	if d.mu.byID[c.grant.id()] != nil {
		return false
	}
	d.removeLocked(c.direction)
	for other := range d.mu.byPeer {
		if len(d.mu.byPeer) < maxChannels {
			break
		}
		d.removeLocked(other)
	}
	d.mu.byPeer[c.direction] = c
	d.mu.byID[c.grant.id()] = c
	return true
}

func (d *datagrams) removeLocked(way direction) {
	if c := d.mu.byPeer[way]; c != nil {
		delete(d.mu.byPeer, way)
		delete(d.mu.byID, c.grant.id())
	}
}

// forget discards the keys of a node.
func (d *datagrams) forget(node string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removeLocked(direction{node, true})
	d.removeLocked(direction{node, false})
}

// offer sends a grant on an accepted packet connection.
func (d *datagrams) offer(conn net.Conn, from string) {
	c := &channel{direction: direction{from, false}, grant: newGrant(), trusted: d.recheck(conn, from)}
	if d.add(c) && conn.SetWriteDeadline(time.Now().Add(writeTime)) == nil {
		_, _ = conn.Write(c.grant[:]) // the next read reports a broken connection
	}
}

// await waits for a grant until a dialed packet connection closes, and tests it with an empty datagram. No packet is
// therefore delayed where UDP is blocked.
func (d *datagrams) await(conn net.Conn, to memberlist.Address) {
	var g grant
	if _, err := io.ReadFull(conn, g[:]); err != nil || g[0] != grantVersion {
		return
	}
	address, err := netip.ParseAddrPort(to.Addr)
	if err != nil || to.Name == "" {
		return
	}
	c := &channel{direction: direction{to.Name, true}, grant: g, trusted: d.recheck(conn, to.Name), to: address, opened: time.Now(), last: 1}
	c.salt = d.saltOf(to.Name)
	if d.add(c) {
		d.write(g.seal(kindPacket, 1, nil), net.UDPAddrFromAddrPort(address))
	}
}

// send reports whether it has sent a packet. If no receipt follows, it calls lost, and sends no more such packets until
// that receipt or the next grant arrives. Calls for one node must not be concurrent.
func (d *datagrams) send(to memberlist.Address, packet []byte, lost func()) bool {
	address, _ := netip.ParseAddrPort(to.Addr) // no channel has an invalid one
	large := len(packet) > maxUnfragmented
	d.mu.Lock()
	c := d.outgoingLocked(to.Name, address)
	if c == nil || !c.carries(large) {
		d.mu.Unlock()
		return false
	}
	c.last++
	number := c.last
	if c.pending == nil {
		c.pending = map[uint64]*time.Timer{}
	}
	c.pending[number] = time.AfterFunc(c.timeout, func() {
		d.mu.Lock()
		if large {
			c.overdueLarge = number
		} else {
			c.overdue = number
		}
		delete(c.pending, number)
		d.mu.Unlock()
		lost()
	})
	d.mu.Unlock()
	d.write(c.grant.seal(kindPacket, number, packet), net.UDPAddrFromAddrPort(address))
	return true
}

// write ignores errors, because they are noticed as missing receipts.
func (d *datagrams) write(datagram []byte, to net.Addr) {
	_ = d.socket.SetWriteDeadline(time.Now().Add(receiptTime))
	_, _ = d.socket.WriteTo(datagram, to)
}

// serve delivers packets until the socket is closed.
func (d *datagrams) serve(deliver func(packet []byte, from net.Addr) bool) {
	buf := make([]byte, maxDatagram)
	for {
		n, from, err := d.socket.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(receiptTime) // senders use connections meanwhile
			continue
		}
		packet, receipt := d.receive(buf[:n])
		if len(packet) > 0 && !deliver(packet, from) {
			return
		}
		if receipt != nil {
			d.write(receipt, from)
		}
	}
}

// receive returns the packet in a datagram and the receipt for it. Both are nil unless it is authentic and new.
func (d *datagrams) receive(datagram []byte) (packet, receipt []byte) {
	h, ok := parseHead(datagram)
	if !ok {
		return nil, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.channelOfLocked(h.id, datagram)
	if c == nil {
		return nil, nil
	}
	packet, ok = c.grant.open(datagram)
	switch {
	case !ok:
	case c.outgoing && h.kind == kindReceipt:
		d.mu.hasReceipt = true
		c.confirm(h.number)
	case !c.outgoing && h.kind == kindPacket && c.isNew(h.number) && c.trusted():
		c.markSeen(h.number)
		return packet, c.grant.seal(kindReceipt, h.number, nil)
	}
	return nil, nil
}

// carries reports whether packets of a size are expected to arrive.
func (c *channel) carries(large bool) bool {
	return c.timeout > 0 && c.overdue == 0 && (!large || c.overdueLarge == 0)
}

// isNew reports whether a datagram has certainly not arrived before.
func (c *channel) isNew(number uint64) bool {
	if number > c.last {
		return true
	}
	age := c.last - number
	return age < reorderWindow && c.seen&(1<<age) == 0
}

func (c *channel) markSeen(number uint64) {
	if number > c.last {
		c.seen <<= number - c.last
		c.last = number
	}
	c.seen |= 1 << (c.last - number)
}

// confirm records a receipt.
func (c *channel) confirm(number uint64) {
	switch number {
	case c.overdue:
		c.overdue = 0
	case c.overdueLarge:
		c.overdueLarge = 0
	}
	if c.timeout == 0 {
		c.timeout = min(receiptTime+2*time.Since(c.opened), dialTime)
	}
	if timer := c.pending[number]; timer != nil {
		timer.Stop()
		delete(c.pending, number)
	}
	if len(c.pending) == 0 {
		c.pending = nil
	}
}
