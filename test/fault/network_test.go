// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// fabric is a network in memory. It promises what TCP does: a stream arrives
// whole and in order, or ends. Where a way is cut nothing arrives, and nobody is told; what
// was sent meanwhile arrives when the way is whole again. Nobody waits for anything but
// channels, so virtual time passes.
type fabric struct {
	hop time.Duration // between two nodes

	mu        sync.Mutex
	listeners map[string]*listener // by address
	cuts      map[way]int          // how many faults cut it
	disturbed map[way]time.Time    // when a cut last started or ended
	healed    chan struct{}        // closed and replaced when a cut ends
	links     map[string]link      // by machine
	streams   map[*stream]struct{}
}

// way is one direction between two servers.
type way struct{ from, to string }

// link is how much faults slow down the connection of a machine, in each direction.
type link struct {
	delay, perByte time.Duration
	changed        time.Time
}

// localHop is the delay within a rack, and between applications and nodes.
const localHop = 200 * time.Microsecond

func newFabric(hop time.Duration) *fabric {
	return &fabric{
		hop: hop, listeners: map[string]*listener{}, cuts: map[way]int{}, disturbed: map[way]time.Time{}, healed: make(chan struct{}),
		links: map[string]link{}, streams: map[*stream]struct{}{},
	}
}

// cut cuts ways, or takes a cut back.
func (f *fabric) cut(undo bool, ways ...way) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range ways {
		f.disturbed[w] = time.Now()
		if undo {
			f.cuts[w]--
		} else {
			f.cuts[w]++
		}
	}
	if undo {
		close(f.healed)
		f.healed = make(chan struct{})
	}
	for s := range f.streams {
		s.nudge()
	}
}

func (f *fabric) isCut(w way) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cuts[w] > 0
}

// blocked returns nil if neither direction between two machines is cut, or else a channel that is closed when that may have changed.
func (f *fabric) blocked(a, b string) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cuts[way{a, b}]+f.cuts[way{b, a}] > 0 {
		return f.healed
	}
	return nil
}

// clearSince reports whether no fault has affected a way since t.
func (f *fabric) clearSince(w way, t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range []link{f.links[w.from], f.links[w.to]} {
		if l.delay > 0 || l.perByte > 0 || l.changed.After(t) {
			return false
		}
	}
	return f.cuts[w] == 0 && !f.disturbed[w].After(t)
}

// slow delays the traffic of a machine, and limits the bandwidth of each of its connections.
func (f *fabric) slow(name string, delay, perByte time.Duration) (end func()) {
	add := func(delay, perByte time.Duration) {
		f.mu.Lock()
		defer f.mu.Unlock()
		l := f.links[name]
		f.links[name] = link{l.delay + delay, l.perByte + perByte, time.Now()}
	}
	add(delay, perByte)
	return func() { add(-delay, -perByte) }
}

func (f *fabric) speed(w way) (delay, perByte time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delay = f.hop
	if w.from == people || w.to == people {
		delay = localHop
	}
	from, to := f.links[w.from], f.links[w.to]
	return delay + from.delay + to.delay, max(from.perByte, to.perByte)
}

// streamsOf are those of a server, to a peer or to all.
func (f *fabric) streamsOf(name, peer string) []*stream {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []*stream
	for s := range f.streams {
		if w := s.way; w.from == name && (peer == "" || w.to == peer) || w.to == name && (peer == "" || w.from == peer) {
			all = append(all, s)
		}
	}
	return all
}

// reset ends the streams between two servers, or all of one, as a firewall does that
// forgets them, or the kernel of a machine whose process is dead.
func (f *fabric) reset(name, peer string) {
	for _, s := range f.streamsOf(name, peer) {
		s.fail(syscall.ECONNRESET)
	}
}

// silent is how long it takes until a peer notices that a machine is gone.
const silent = 11 * time.Second

// port is the network as the process of a server has it. It implements node.Network.
type port struct {
	f    *fabric
	name string
	dead atomic.Bool
}

// die takes the network from the process. Where the machine is gone too, its
// peers hear nothing of it.
func (p *port) die(machine bool) {
	p.dead.Store(true)
	p.f.mu.Lock()
	for _, l := range p.f.listeners {
		if l.name == p.name {
			l.closeLocked()
		}
	}
	p.f.mu.Unlock()
	if !machine {
		p.f.reset(p.name, "")
		return
	}
	streams := p.f.streamsOf(p.name, "")
	for _, s := range streams {
		s.mute()
	}
	time.AfterFunc(silent, func() {
		for _, s := range streams {
			s.fail(syscall.ETIMEDOUT)
		}
	})
}

// address of a server on the fabric.
func address(name string) string { return host(name) + ":8300" }

// host is the IP address of a machine: gossip would look up a name in the real DNS.
func host(name string) string { return "127.0.1." + strconv.Itoa(strings.Index(nodeNames, name)+1) }

// machineAt is the inverse of host, or empty for an address that no node has.
func machineAt(ip string) string {
	for name := range strings.SplitSeq(nodeNames, "") {
		if host(name) == ip {
			return name
		}
	}
	return ""
}

// Listen implements node.Network.
func (p *port) Listen(addr string) (net.Listener, error) {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	if p.dead.Load() {
		return nil, syscall.ENETDOWN
	}
	if p.f.listeners[p.name+addr] != nil {
		return nil, fmt.Errorf("listen %s: %w", addr, syscall.EADDRINUSE)
	}
	l := &listener{f: p.f, name: p.name, key: p.name + addr, accept: make(chan *conn, 128), done: make(chan struct{})}
	p.f.listeners[l.key] = l
	return l, nil
}

// bound is what a server binds for an address that is in its name.
func bound(number string) string { return net.JoinHostPort("127.0.0.1", number) }

// Dial implements node.Network. Packets to a machine that is cut off are lost, so
// the caller waits for as long as it likes.
func (p *port) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ip, number, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	peer := machineAt(ip)
	there, back := way{p.name, peer}, way{peer, p.name}
	for {
		delay, _ := p.f.speed(there)
		select {
		case <-time.After(2 * delay):
		case <-ctx.Done():
			return nil, fmt.Errorf("dial %s: %w", addr, ctx.Err())
		}
		healed := p.f.blocked(p.name, peer)
		if healed == nil {
			break
		}
		select {
		case <-healed:
		case <-ctx.Done():
		}
	}
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	if p.dead.Load() {
		return nil, syscall.ENETDOWN
	}
	l := p.f.listeners[peer+bound(number)]
	if l == nil {
		return nil, fmt.Errorf("dial %s: %w", addr, syscall.ECONNREFUSED)
	}
	out, in := newStream(p.f, there), newStream(p.f, back)
	select {
	case l.accept <- &conn{in: out, out: in, local: peer, remote: p.name}:
	default:
		return nil, fmt.Errorf("dial %s: %w", addr, syscall.ECONNREFUSED)
	}
	p.f.streams[out], p.f.streams[in] = struct{}{}, struct{}{}
	return &conn{in: in, out: out, local: p.name, remote: peer}, nil
}

type listener struct {
	f      *fabric
	name   string // of the server
	key    string
	accept chan *conn    // Dial → Accept; never closed
	done   chan struct{} // closed by Close
	closed bool          // guarded by f.mu
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accept:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	if !l.closed {
		l.closed = true
		delete(l.f.listeners, l.key)
		close(l.done)
	}
}

func (l *listener) Addr() net.Addr { return addr(l.key) }

type addr string

func (addr) Network() string  { return "memory" }
func (a addr) String() string { return string(a) }

// stream is one direction of a connection.
type stream struct {
	f    *fabric
	way  way
	wake chan struct{} // depth 1; never closed

	mu struct {
		sync.Mutex
		parts    []part
		err      error     // ends both sides at once
		closed   bool      // by the reader: what comes is thrown away
		muted    bool      // the writer's machine is gone
		deadline time.Time // of the reader
	}
}

// part is what one Write sent, or the end.
type part struct {
	at    time.Time // when it arrives
	bytes []byte    // nil: the writer closed
}

func newStream(f *fabric, w way) *stream {
	return &stream{f: f, way: w, wake: make(chan struct{}, 1)}
}

func (s *stream) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *stream) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.err == nil {
		s.mu.err = err
	}
	s.nudge()
}

func (s *stream) mute() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.muted = true
}

// burst is how many bytes arrive together over a link of limited bandwidth.
const burst = 16 << 10

func (s *stream) send(b []byte) error {
	delay, perByte := s.f.speed(s.way)
	at := time.Now().Add(delay)
	unheard := s.f.blocked(s.way.from, s.way.to) != nil
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.err != nil:
		return s.mu.err
	case s.mu.muted, s.mu.closed && unheard:
		return nil
	case s.mu.closed:
		return syscall.EPIPE
	}
	if n := len(s.mu.parts); n > 0 && at.Before(s.mu.parts[n-1].at) {
		at = s.mu.parts[n-1].at
	}
	if len(s.mu.parts) == 0 { // otherwise the reader is waiting for an earlier part
		s.nudge()
	}
	for ; perByte > 0 && len(b) > burst; b = b[burst:] {
		at = at.Add(burst * perByte)
		s.mu.parts = append(s.mu.parts, part{at, b[:burst]})
	}
	s.mu.parts = append(s.mu.parts, part{at.Add(time.Duration(len(b)) * perByte), b})
	return nil
}

func (s *stream) read(b []byte) (int, error) {
	for {
		cut := s.f.isCut(s.way)
		n, wait, err := s.take(b, cut)
		if n > 0 || err != nil {
			return n, err
		}
		if wait < 0 {
			<-s.wake
			continue
		}
		t := time.NewTimer(wait)
		select {
		case <-s.wake:
		case <-t.C:
		}
		t.Stop()
	}
}

// take returns what has arrived, or how long to wait for what may come; -1 for ever.
func (s *stream) take(b []byte, cut bool) (n int, wait time.Duration, err error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.closed:
		return 0, 0, net.ErrClosed
	case s.mu.err != nil:
		return 0, 0, s.mu.err
	case !s.mu.deadline.IsZero() && !now.Before(s.mu.deadline):
		return 0, 0, os.ErrDeadlineExceeded
	}
	var next time.Time
	if len(s.mu.parts) > 0 && !cut {
		head := &s.mu.parts[0]
		if next = head.at; !now.Before(next) {
			if head.bytes == nil {
				return 0, 0, io.EOF
			}
			n = copy(b, head.bytes)
			if head.bytes = head.bytes[n:]; len(head.bytes) == 0 {
				s.mu.parts = s.mu.parts[1:]
			}
			return n, 0, nil
		}
	}
	if d := s.mu.deadline; !d.IsZero() && (next.IsZero() || d.Before(next)) {
		next = d
	}
	if next.IsZero() {
		return 0, -1, nil
	}
	return 0, next.Sub(now), nil
}

// conn is one end of a connection.
type conn struct {
	in, out       *stream
	local, remote string
}

func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n, err := c.in.read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &net.OpError{Op: "read", Net: "memory", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if err := c.out.send(append([]byte(nil), b...)); err != nil {
		return 0, &net.OpError{Op: "write", Net: "memory", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return len(b), nil
}

func (c *conn) Close() error {
	_ = c.out.send(nil) // the other end may be gone
	c.in.mu.Lock()
	c.in.mu.closed = true
	c.in.mu.parts = nil
	c.in.mu.Unlock()
	c.in.nudge()
	c.in.f.mu.Lock()
	delete(c.in.f.streams, c.in)
	c.in.f.mu.Unlock()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return addr(address(c.local)) }
func (c *conn) RemoteAddr() net.Addr { return addr(address(c.remote)) }

func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.mu.Lock()
	c.in.mu.deadline = t
	c.in.mu.Unlock()
	c.in.nudge()
	return nil
}

// SetWriteDeadline does nothing: no Write waits.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
