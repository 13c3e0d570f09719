// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/ports"
)

const (
	// flooderIP is the abusive client's own address.
	flooderIP = "127.0.77.200"
	// shortResponse is how much of a response is read before the rest is left unread.
	shortResponse = 32 << 10
	// heldAfter is the time without a response after which a request counts as waiting.
	heldAfter = 300 * time.Millisecond
)

// A flood is a generated load. Its workers have one connection each, and share one rate: the servers and this process
// use the same CPUs, so an unlimited sender would measure the machine.
type flood struct {
	round
	cluster  *cluster
	tally    *tally
	examples map[string]examples
	token    string
	interval time.Duration // between small requests

	queue chan struct{} // capacity 1: a lock that workers get in order; it guards slot
	slot  time.Time     // when the next request may be sent
	extra atomic.Int64  // the intervals that large requests still owe

	mu struct {
		sync.Mutex
		picks int
		turn  int   // the next of all targets
		heavy []int // the targets that have made a node hold something
		sent  []int // requests, by target
		seen  []bool
	}
}

func (f *flood) prepare() {
	f.mu.sent, f.mu.seen = make([]int, len(f.targets)), make([]bool, len(f.targets))
	f.queue = make(chan struct{}, 1)
}

// run sends the load to the given nodes until ctx is done.
func (f *flood) run(ctx context.Context, nodes []int, connections int) {
	f.prepare()
	worker := f.sendRequests
	if f.targets[0].listener != nil {
		// Listeners have separate limits, and connections without a TLS handshake are cheap.
		share := min(len(f.targets), 3)
		worker, connections, f.interval = f.openConnections, connections*share, f.interval/time.Duration(share)
	}
	var wg sync.WaitGroup
	if f.Load == largeLists {
		connections = max(connections/listShare, 1)
		wg.Go(func() { f.cluster.churn(ctx) })
	}
	for i := range connections * len(nodes) {
		wg.Go(func() { worker(ctx, nodes[i%len(nodes)]) })
	}
	wg.Wait()
}

// pick returns the index of a target and the number of its earlier requests. After each target has had its turn, three
// of four requests go to those that made a node hold something, so that the many cheap routes do not dilute the load.
func (f *flood) pick() (i, n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.picks++; f.mu.turn >= len(f.targets) && len(f.mu.heavy) > 0 && f.mu.picks%4 != 0 {
		i = f.mu.heavy[(f.mu.picks-f.mu.turn)%len(f.mu.heavy)]
	} else {
		i = f.mu.turn % len(f.targets)
		f.mu.turn++
	}
	f.mu.sent[i]++
	return i, f.mu.sent[i] - 1
}

func (f *flood) markHeavy(i int) {
	f.tally.held(f.targets[i].name())
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.mu.seen[i] {
		f.mu.seen[i], f.mu.heavy = true, append(f.mu.heavy, i)
	}
}

// count makes a large request count more than once.
func (f *flood) count(r request) { f.extra.Add(int64(r.prompt / (64 << 10))) }

// await waits for the rate, and reports whether the load continues.
func (f *flood) await(ctx context.Context) bool {
	f.queue <- struct{}{}
	defer func() { <-f.queue }()
	if wait := time.Until(f.slot); wait > 0 {
		pause(ctx, wait)
	} else if wait < -10*time.Millisecond {
		f.slot = time.Now() // no burst after a delay
	}
	if ctx.Err() != nil {
		return false
	}
	f.slot = f.slot.Add(f.interval * time.Duration(1+f.extra.Swap(0)))
	return true
}

// A connection is closed when its context is done.
type connection struct {
	net.Conn
	raw    net.Conn // below TLS
	reader *bufio.Reader
	close  func()
}

// dial connects from the abusive client's address. config is nil for a connection without TLS.
func (f *flood) dial(ctx context.Context, network, address string, config *tls.Config) (*connection, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(flooderIP)}, KeepAlive: -1}
	if network == "udp" {
		d.LocalAddr = &net.UDPAddr{IP: net.ParseIP(flooderIP)}
	} else if f.Load == unreadResponse {
		d.Control = smallBuffers
	}
	raw, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := raw.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // leaves no port in TIME_WAIT; fails only if the connection has been reset
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	c := &connection{Conn: raw, raw: raw, close: func() { stop(); _ = raw.Close() }}
	if config != nil {
		secured := tls.Client(raw, config)
		if err := secured.Handshake(); err != nil {
			c.close()
			return nil, err
		}
		c.Conn = secured
	}
	c.reader = bufio.NewReaderSize(c.Conn, 1024)
	return c, nil
}

// smallBuffers keeps an unread response in the node's memory. With the segments of loopback, the kernel would buffer megabytes.
func smallBuffers(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = errors.Join(syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096),
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400))
	})
	return errors.Join(err, set)
}

// sendRequests is a worker that loads routes. It moves from target to target until one makes the node hold something.
func (f *flood) sendRequests(ctx context.Context, node int) {
	config := f.cluster.tls.Clone()
	config.ServerName = f.cluster.ip(node)
	var c *connection
	for f.await(ctx) {
		if c == nil { // before the choice of a target, because a node may delay the handshake for long
			var err error
			if c, err = f.dial(ctx, "tcp", f.cluster.secureAddress(node), config); err != nil {
				f.tally.record(f.targets[0].name(), response{})
				continue
			}
		}
		i, n := f.pick()
		r := newRequest(f.Load, f.targets[i], f.examples[f.targets[i].name()], f.token, n)
		f.count(r)
		if !f.exchange(ctx, c, i, r) {
			c.close()
			c = nil
		}
	}
}

// exchange sends one request, and holds the connection as the load requires. It reports whether the connection can be reused.
func (f *flood) exchange(ctx context.Context, c *connection, i int, r request) (reusable bool) {
	name := f.targets[i].name()
	f.tally.sent(name)
	sending, stop := context.WithCancel(ctx)
	var sender sync.WaitGroup // a node may respond before it has read the request
	var sendErr error
	var progress atomic.Pointer[time.Time]
	progress.Store(new(time.Now()))
	sender.Go(func() { sendErr = send(sending, c, r, func() { progress.Store(new(time.Now())) }) })
	defer func() {
		stop()
		_ = c.SetWriteDeadline(time.Now()) // interrupts the sender; fails only on a closed connection
		sender.Wait()
		reusable = reusable && sendErr == nil && c.SetWriteDeadline(time.Time{}) == nil
	}()

	waiting := time.AfterFunc(heldAfter, func() { f.markHeavy(i) })
	resp, err := http.ReadResponse(c.reader, nil) // closing it would read it
	waiting.Stop()
	if err != nil {
		f.tally.record(name, response{})
		return false
	}
	latency := untilArrival(c.raw, *progress.Load())
	text, err := io.ReadAll(io.LimitReader(resp.Body, shortResponse))
	f.tally.record(name, responseOf(resp, text, latency))
	switch {
	case err != nil:
		return false
	case len(text) == shortResponse && f.Load == unreadResponse:
		f.markHeavy(i)
		<-ctx.Done()
		return false
	case f.Load == largeLists:
		_, err = io.Copy(io.Discard, resp.Body)
		return err == nil && !resp.Close
	case len(text) == shortResponse || resp.Close:
		return false
	case f.Load == mostConnections:
		_, _ = c.reader.ReadByte() // idle until either side closes the connection
		return false
	}
	return true
}

// send writes a request at its pace, and calls progress around each part.
func send(ctx context.Context, w io.Writer, r request, progress func()) error {
	prompt := r.prompt
	for _, rest := range []string{r.head, r.body} {
		for rest != "" {
			n := min(len(rest), prompt, 16<<10)
			if prompt -= n; n == 0 {
				if pause(ctx, time.Second); ctx.Err() != nil {
					return ctx.Err()
				}
				n = 1
			}
			progress() // the response may arrive before the write returns
			if _, err := io.WriteString(w, rest[:n]); err != nil {
				return err
			}
			progress()
			rest = rest[n:]
		}
	}
	return nil
}

// openConnections is a worker that loads listeners below the level of routes. It reconnects when the node closes its connection.
func (f *flood) openConnections(ctx context.Context, node int) {
	for f.await(ctx) {
		i, _ := f.pick()
		l := f.targets[i].listener
		r := l.message(f.Load)
		f.count(r)
		var config *tls.Config
		if l.Protocol == ports.HTTPS && f.Load == unreadResponse {
			config = f.cluster.tls.Clone()
			config.ServerName = f.cluster.ip(node)
		}
		c, err := f.dial(ctx, l.Network, l.address(f.cluster.ip(node)), config)
		if err != nil {
			f.tally.record(l.Name, response{})
			continue
		}
		f.tally.sent(l.Name)
		switch {
		case l.Network == "udp":
			_, _ = io.WriteString(c, r.head[:r.prompt]) // datagrams may be lost
		case send(ctx, c, r, func() {}) != nil:
		case f.Load == unreadResponse:
			<-ctx.Done()
		default:
			_, _ = io.Copy(io.Discard, c) // until either side closes the connection
		}
		c.close()
	}
}
