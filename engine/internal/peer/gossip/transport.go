// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Dial opens a gossip connection to a node. An empty name accepts any node at the address.
type Dial func(ctx context.Context, name, address string) (net.Conn, error)

// Recheck returns a function that reports whether the node at the other end of a connection is still authenticated. That
// function outlives the connection, and must not block.
type Recheck func(conn net.Conn, node string) func() bool

const (
	forPackets  = 'p'
	forStream   = 's'
	forCallback = 'c'
	forNothing  = 'n'

	// maxPacket bounds the size of a packet. Packets sent by this package have at most packetSize bytes plus encryption
	// overhead.
	maxPacket  = 64 << 10
	packetSize = 8 << 10

	dialTime  = 2 * time.Second
	writeTime = 2 * time.Second
	// idleTime is how long an idle packet connection stays open. Without datagrams, a pool of more than 30
	// members needs a new one for most probes.
	idleTime = 30 * time.Second
	// redialDelay is how long packets to an address are dropped after a failure.
	redialDelay = 500 * time.Millisecond
	// maxWaiting is the maximum number of queued packets per address.
	maxWaiting = 64
)

// transport implements memberlist's transport over connections and datagrams to the server port.
//
// It runs one goroutine per destination (outlet), one per incoming packet connection, and one per grant in transit.
// Shutdown stops them.
type transport struct {
	dial    Dial
	udp     *datagrams // nil without a socket
	ip      net.IP
	port    int
	packets chan *memberlist.Packet // to memberlist; never closed
	streams chan net.Conn           // to memberlist; never closed
	done    chan struct{}           // closed by Shutdown
	wg      sync.WaitGroup

	// callback serves a connection of the type forCallback. It may be nil, and is set before the first connection.
	callback func(conn net.Conn, from string)
	// accepted is set when another node connects to this one, and cleared when this one refutes its failure. Each packet sets
	// delivered.
	accepted, delivered atomic.Bool

	mu struct {
		sync.Mutex
		outlets map[memberlist.Address]*outlet
		conns   map[net.Conn]struct{} // dialed streams, and incoming connections until handed to memberlist as streams
		closed  bool
	}
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

func newTransport(dial Dial, udp *datagrams, ip net.IP, port int) *transport {
	t := &transport{
		dial: dial, udp: udp, ip: ip, port: port,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), done: make(chan struct{}),
	}
	t.mu.outlets, t.mu.conns = map[memberlist.Address]*outlet{}, map[net.Conn]struct{}{}
	return t
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) { return t.ip, t.port, nil }

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// WriteTo implements memberlist.Transport.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress implements memberlist.NodeAwareTransport. It never blocks.
func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if len(b) > maxPacket-1 {
		return time.Time{}, fmt.Errorf("a packet of %d bytes", len(b))
	}
	frame := append(binary.LittleEndian.AppendUint16(make([]byte, 0, 2+len(b)), uint16(len(b))), b...)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return time.Time{}, net.ErrClosed
	}
	o := t.mu.outlets[to]
	if o == nil {
		o = &outlet{t: t, to: to, waiting: make(chan []byte, maxWaiting)}
		t.mu.outlets[to] = o
		t.wg.Go(o.run)
	}
	select {
	case o.waiting <- frame:
	default: // the queue is full: drop the packet
	}
	return time.Now(), nil
}

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.open(to, forStream, timeout)
}

// open is connect for a connection that Shutdown closes.
func (t *transport) open(to memberlist.Address, kind byte, timeout time.Duration) (net.Conn, error) {
	conn, err := t.connect(to, kind, timeout)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	t.mu.conns[conn] = struct{}{}
	return dialedStream{conn, t}, nil
}

// A dialedStream is closed by Shutdown at the latest, because a join waits for its stream, and Pool.Close for the join.
type dialedStream struct {
	net.Conn
	t *transport
}

// Close implements net.Conn.
func (s dialedStream) Close() error {
	s.t.forget(s.Conn)
	return s.Conn.Close()
}

// forget stops tracking a connection.
func (t *transport) forget(conn net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.conns, conn)
}

func (t *transport) connect(to memberlist.Address, kind byte, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	go func() { // Shutdown cancels a hanging dial
		select {
		case <-t.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	conn, err := t.dial(ctx, to.Name, to.Addr)
	if err != nil {
		return nil, err
	}
	if err = conn.SetWriteDeadline(time.Now().Add(writeTime)); err == nil {
		_, err = conn.Write([]byte{kind})
	}
	if err == nil {
		err = conn.SetWriteDeadline(time.Time{})
	}
	if err == nil {
		return conn, nil
	}
	_ = conn.Close() // it was never used
	return nil, err
}

// take takes ownership of an incoming connection. It does not block.
func (t *transport) take(conn net.Conn, from string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		_ = conn.Close()
		return
	}
	t.accepted.Store(true)
	t.mu.conns[conn] = struct{}{}
	t.wg.Go(func() { t.read(conn, from) })
}

// read delivers a connection's packets to memberlist, or hands the connection over if it is a stream.
func (t *transport) read(conn net.Conn, from string) {
	defer t.forget(conn)
	var kind [1]byte
	_ = conn.SetReadDeadline(time.Now().Add(writeTime)) // the read reports a broken connection
	if _, err := io.ReadFull(conn, kind[:]); err != nil {
		_ = conn.Close()
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	if kind[0] == forStream {
		if charged, ok := conn.(interface{ ChargeReads() }); ok { // memberlist reads a whole message before it checks it
			charged.ChargeReads()
		}
		t.forget(conn)
		select {
		case t.streams <- conn:
		case <-t.done:
			_ = conn.Close()
		}
		return
	}
	defer func() { _ = conn.Close() }() // nothing is buffered
	if kind[0] == forCallback && t.callback != nil {
		t.callback(conn, from)
	}
	if kind[0] != forPackets {
		return
	}
	if t.udp != nil {
		t.wg.Go(func() { t.udp.offer(conn, from) })
	}
	for {
		_ = conn.SetReadDeadline(time.Now().Add(2 * idleTime))
		b, err := readPacket(conn)
		if err != nil || !t.deliver(b, conn.RemoteAddr()) {
			return
		}
	}
}

// readPacket reads a length and that many bytes.
func readPacket(conn net.Conn) ([]byte, error) {
	var head [2]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return nil, err
	}
	b := make([]byte, binary.LittleEndian.Uint16(head[:]))
	_, err := io.ReadFull(conn, b)
	return b, err
}

// deliver passes a packet to memberlist. It returns false if the transport shuts down.
func (t *transport) deliver(packet []byte, from net.Addr) bool {
	t.delivered.Store(true)
	select {
	case t.packets <- &memberlist.Packet{Buf: packet, From: from, Timestamp: time.Now()}:
		return true
	case <-t.done:
		return false
	}
}

// Shutdown implements memberlist.Transport.
func (t *transport) Shutdown() error {
	t.mu.Lock()
	closed := t.mu.closed
	t.mu.closed = true
	for conn := range t.mu.conns {
		_ = conn.Close() // its reader sees it
	}
	t.mu.Unlock()
	if !closed {
		close(t.done)
	}
	t.wg.Wait()
	return nil
}

// An outlet sends packets to one address. It keeps a connection open until it is idle.
type outlet struct {
	t       *transport
	to      memberlist.Address
	waiting chan []byte // from WriteToAddress; depth maxWaiting; never closed
}

func (o *outlet) run() {
	var conn net.Conn
	defer func() {
		if conn != nil {
			_ = conn.Close()
		}
	}()
	idle := time.NewTimer(idleTime)
	defer idle.Stop()
	for {
		select {
		case b := <-o.waiting:
			if o.sendDatagram(b[2:]) {
				continue
			}
			idle.Reset(idleTime)
			var err error
			if conn, err = o.send(conn, b); err != nil && !o.backOff() {
				return
			}
		case <-idle.C:
			if o.unregister() {
				return
			}
			idle.Reset(idleTime)
		case <-o.t.done:
			return
		}
	}
}

// sendDatagram reports whether a packet needs no connection.
func (o *outlet) sendDatagram(packet []byte) bool {
	repeat := func() { _, _ = o.t.WriteToAddress(packet, o.to) } // fails only after Shutdown
	return o.t.udp != nil && o.t.udp.send(o.to, packet, repeat)
}

// send writes a packet, and dials first if conn is nil.
func (o *outlet) send(conn net.Conn, b []byte) (net.Conn, error) {
	if conn == nil {
		var err error
		if conn, err = o.t.connect(o.to, forPackets, dialTime); err != nil {
			return nil, err
		}
		telemetry.Process().Counter("gossip.handshakes").Add(1)
		if o.t.udp != nil {
			o.t.wg.Go(func() { o.t.udp.await(conn, o.to) })
		}
	}
	err := conn.SetWriteDeadline(time.Now().Add(writeTime))
	if err == nil {
		_, err = conn.Write(b)
	}
	if err != nil {
		_ = conn.Close() // report the write error
		return nil, err
	}
	return conn, nil
}

// backOff drops packets for redialDelay. It returns false if the transport shuts down.
func (o *outlet) backOff() bool {
	end := time.NewTimer(redialDelay)
	defer end.Stop()
	for {
		select {
		case <-o.waiting:
		case <-end.C:
			return true
		case <-o.t.done:
			return false
		}
	}
}

// unregister removes the outlet from the transport. It returns false instead if a packet is queued.
func (o *outlet) unregister() bool {
	o.t.mu.Lock()
	defer o.t.mu.Unlock()
	if len(o.waiting) > 0 {
		return false
	}
	delete(o.t.mu.outlets, o.to)
	return true
}

// resolve converts host:port to an IP address and port, because memberlist does not carry host names.
func resolve(ctx context.Context, address string) (net.IP, int, error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return nil, 0, err
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return nil, 0, fmt.Errorf("%q is not a port", text)
	}
	if ip := net.ParseIP(host); ip != nil {
		return ip, port, nil
	}
	ips, err := resident.LookupHost(ctx, host)
	if err != nil {
		return nil, 0, err
	}
	ip, _, _ := strings.Cut(ips[0], "%") // without an IPv6 zone
	return net.ParseIP(ip), port, nil
}
