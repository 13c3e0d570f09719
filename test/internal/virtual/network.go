// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package virtual

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Network is an in-memory network with TCP's guarantees: a stream is delivered completely and in order, or fails. While
// a direction is cut, nothing is delivered and no error is reported. The pending data arrives when the cut heals. All
// waiting is on channels, so virtual time can advance.
type Network struct {
	hop time.Duration                     // one-way delay between machines that have addresses
	ips atomic.Pointer[map[string]string] // by machine

	mu        sync.Mutex
	listeners map[string]*listener // by address
	cuts      map[Way]int          // number of faults that cut the direction
	firewalls map[Way]int          // number of faults that block connections opened in this direction
	limits    map[Way][]int        // for each fault, the largest packet that passes
	disturbed map[Way]time.Time    // when such a fault last started or ended
	healed    chan struct{}        // closed and replaced when a fault starts or ends
	links     map[string]link      // by machine
	streams   map[*stream]struct{}
	extra     func(Way) time.Duration // set by Delay; may be nil
	lastPort  int                     // last port that Listen picked
}

// Way is one direction between two machines.
type Way struct{ From, To string }

// link is how much faults slow down the connection of a machine, in each direction.
type link struct {
	delay, perByte time.Duration
	changed        time.Time
}

// LocalHop is the delay within a rack.
const LocalHop = 200 * time.Microsecond

// firstPort is the lowest port that Listen picks.
const firstPort = 32768

// NewNetwork connects machines, given by name with their IP addresses, with a one-way delay of hop. A machine with
// any other name can only dial, and is LocalHop away from all.
func NewNetwork(hop time.Duration, ips map[string]string) *Network {
	f := &Network{
		hop: hop, lastPort: firstPort - 1, listeners: map[string]*listener{}, cuts: map[Way]int{}, disturbed: map[Way]time.Time{}, healed: make(chan struct{}),
		firewalls: map[Way]int{}, limits: map[Way][]int{}, links: map[string]link{}, streams: map[*stream]struct{}{},
	}
	f.ips.Store(&ips)
	return f
}

// IP returns the address of a machine, or "" if it has none.
func (f *Network) IP(machine string) string { return (*f.ips.Load())[machine] }

// Move gives machines other IP addresses. They must have no connections.
func (f *Network) Move(ips map[string]string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := maps.Clone(*f.ips.Load())
	maps.Copy(all, ips)
	f.ips.Store(&all)
}

// Cut cuts the given directions, or reverts one cut of each if undo is set.
func (f *Network) Cut(undo bool, ways ...Way) {
	f.disturb(ways, func(w Way) {
		if undo {
			f.cuts[w]--
		} else {
			f.cuts[w]++
		}
	})
}

// disturb calls change for each way with f.mu held, and wakes all readers and dialers.
func (f *Network) disturb(ways []Way, change func(Way)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range ways {
		f.disturbed[w] = time.Now()
		change(w)
	}
	close(f.healed)
	f.healed = make(chan struct{})
	for s := range f.streams {
		s.nudge()
	}
}

// ClearSince reports whether no fault has affected a way since t.
func (f *Network) ClearSince(w Way, t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range []link{f.links[w.From], f.links[w.To]} {
		if l.delay > 0 || l.perByte > 0 || l.changed.After(t) {
			return false
		}
	}
	return f.cuts[w]+f.firewalls[w]+len(f.limits[w]) == 0 && !f.disturbed[w].After(t)
}

// Slow delays the traffic of a machine, and limits the bandwidth of each of its connections.
func (f *Network) Slow(name string, delay, perByte time.Duration) (end func()) {
	add := func(delay, perByte time.Duration) {
		f.mu.Lock()
		defer f.mu.Unlock()
		l := f.links[name]
		f.links[name] = link{l.delay + delay, l.perByte + perByte, time.Now()}
	}
	add(delay, perByte)
	return func() { add(-delay, -perByte) }
}

// Delay adds the result of extra to the delay of every write and dial. Calls of extra do not overlap.
func (f *Network) Delay(extra func(Way) time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.extra = extra
}

func (f *Network) speed(w Way) (delay, perByte time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delay = f.hop
	if f.IP(w.From) == "" || f.IP(w.To) == "" {
		delay = LocalHop
	}
	if f.extra != nil {
		delay += f.extra(w)
	}
	from, to := f.links[w.From], f.links[w.To]
	return delay + from.delay + to.delay, max(from.perByte, to.perByte)
}

// streamsOf returns the streams between a machine and peer, or all of its streams if peer is empty.
func (f *Network) streamsOf(name, peer string) []*stream {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []*stream
	for s := range f.streams {
		if w := s.way; w.From == name && (peer == "" || w.To == peer) || w.To == name && (peer == "" || w.From == peer) {
			all = append(all, s)
		}
	}
	return all
}

// Reset resets the streams between a machine and peer, or all of its streams if peer is empty. This simulates a
// firewall that loses its state, or the kernel closing the connections of a dead process.
func (f *Network) Reset(name, peer string) {
	for _, s := range f.streamsOf(name, peer) {
		s.fail(syscall.ECONNRESET)
	}
}

// peerTimeout is how long a peer takes to notice that a machine is down.
const peerTimeout = 11 * time.Second

// Port is one process's access to the network. It implements node.Network.
type Port struct {
	f    *Network
	name string
	dead atomic.Bool
}

// Attach gives a new process on a machine access to the network.
func (f *Network) Attach(machine string) *Port { return &Port{f: f, name: machine} }

// Die disconnects the process as if it had been killed. If machine is true, the whole machine is down, so its peers get
// a timeout instead of a reset.
func (p *Port) Die(machine bool) {
	p.dead.Store(true)
	p.f.mu.Lock()
	for _, l := range p.f.listeners {
		if l.name == p.name {
			l.closeLocked()
		}
	}
	p.f.mu.Unlock()
	if !machine {
		p.f.Reset(p.name, "")
		return
	}
	streams := p.f.streamsOf(p.name, "")
	for _, s := range streams {
		s.mute()
	}
	time.AfterFunc(peerTimeout, func() {
		for _, s := range streams {
			s.fail(syscall.ETIMEDOUT)
		}
	})
}

// machineAt returns the name of the machine with an IP address, or "" if the address is unknown.
func (f *Network) machineAt(ip string) string {
	for name, its := range *f.ips.Load() {
		if its == ip {
			return name
		}
	}
	return ""
}

// endpoint is the address that connections report for a machine. They have no ports of their own.
func (f *Network) endpoint(name string) net.Addr {
	return addr(net.JoinHostPort(cmp.Or(f.IP(name), "127.0.0.1"), "8300"))
}

// Listen implements node.Network. Every machine binds 127.0.0.1, and is reached at its own address. Port 0 picks a port.
func (p *Port) Listen(addr string) (net.Listener, error) {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	if p.dead.Load() {
		return nil, syscall.ENETDOWN
	}
	if addr == bound("0") {
		p.f.lastPort++
		addr = bound(strconv.Itoa(p.f.lastPort))
	}
	if p.f.listeners[p.name+addr] != nil {
		return nil, fmt.Errorf("listen %s: %w", addr, syscall.EADDRINUSE)
	}
	l := &listener{f: p.f, name: p.name, key: p.name + addr, accept: make(chan *conn, 128), done: make(chan struct{})}
	p.f.listeners[l.key] = l
	return l, nil
}

// bound returns the loopback address that a server binds for a port number.
func bound(number string) string { return net.JoinHostPort("127.0.0.1", number) }

// Dial implements node.Network. Packets to a machine that is cut off are lost, so Dial blocks until the cut heals or
// ctx is done.
func (p *Port) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ip, number, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	peer := p.f.machineAt(ip)
	there, back := Way{p.name, peer}, Way{peer, p.name}
	for {
		delay, _ := p.f.speed(there)
		select {
		case <-time.After(2 * delay):
		case <-ctx.Done():
			return nil, fmt.Errorf("dial %s: %w", addr, ctx.Err())
		}
		healed := p.f.blocked(there)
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
	out, in := newStream(p.f, there, there), newStream(p.f, back, there)
	select {
	case l.accept <- &conn{in: out, out: in, local: peer, remote: p.name}:
	default:
		return nil, fmt.Errorf("dial %s: %w", addr, syscall.ECONNREFUSED)
	}
	p.f.streams[out], p.f.streams[in] = struct{}{}, struct{}{}
	return &conn{in: in, out: out, local: p.name, remote: peer}, nil
}

type listener struct {
	f      *Network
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

func (l *listener) Addr() net.Addr { return addr(strings.TrimPrefix(l.key, l.name)) }

type addr string

func (addr) Network() string  { return "memory" }
func (a addr) String() string { return string(a) }
