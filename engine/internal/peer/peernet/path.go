// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Every server pings every other, and regularly tests the link with large packets and with a new connection (probe.go). If
// the direct link fails a test that a tunnel passes, the connections of partitions move to that tunnel. They move back when
// the direct link works again. A move closes the connections, and their users retry as after any other broken connection.
// Each server decides only about the connections that it dials. Without a tunnel, it reports the fault (fault.go).
//
// Gossip and client nodes use no tunnels: both have their own ways around a broken link.

const (
	// pathCheckInterval is the interval between decisions about a path.
	pathCheckInterval = alignedtick.Rest
	// tickJitter covers how much the times between decisions vary, which must not postpone a verdict to the next one.
	tickJitter = 20 * time.Millisecond
	// suspectAfter is the silence after which tunnels are tried. It allows for two retransmissions of a ping.
	suspectAfter = 1500 * time.Millisecond
	// largeInterval is how often large packets are tested, and redialInterval how often a new connection is.
	largeInterval  = 2 * time.Second
	redialInterval = 4 * time.Second
	// tunnelHeadStart is how long the search for a tunnel runs before the direct link is probed again.
	tunnelHeadStart = 500 * time.Millisecond
	// restoreAfter is how long the direct link must work before connections move back to it.
	restoreAfter = 2 * time.Second
)

// A path chooses the link to one server.
type path struct {
	mux  *Mux
	to   Peer // its ID is the node name
	ctx  context.Context
	stop context.CancelFunc

	link      atomic.Pointer[link]      // written by watch
	diagnosis atomic.Pointer[diagnosis] // written by watch; never nil
	reads     atomic.Uint64             // grows while data arrives on connections that were dialed
	pinged    atomic.Pointer[time.Time] // when the server last pinged this one; nil before that

	pong     atomic.Pointer[pong] // written by ping; nil without a connection
	rejected atomic.Bool          // the server rejected the last ping connection

	// The rest belongs to watch.
	retired     *link         // a direct link that accepts no new connections, and whose established ones work
	probe       *probe        // of the current link; may be nil
	trip        time.Duration // of the last ping
	seen        uint64        // the value of reads at the time in heard
	heard       time.Time
	checked     time.Time // when the current link was last tested
	dialed      time.Time // when a probe of it was last opened
	directSince time.Time // of the current series of successful probes of a bypassed link
}

// Reaches reports whether a server in the list responds to pings at its address, or rejects them there.
func (m *Mux) Reaches(node, address string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.mu.paths[Peer{node, address}]
	return p != nil && (p.pong.Load().recent() || p.rejected.Load())
}

// WatchPaths makes a server take part in pings and tunnels, until Close. It is called before Serve.
func (m *Mux) WatchPaths() {
	m.Handle(Route{Kind: KindPing}, m.node, func(conn net.Conn, from string) { m.wg.Go(func() { m.servePing(conn, from) }) })
	m.Handle(Route{Kind: KindTunnel}, m.node, func(conn net.Conn, from string) { m.wg.Go(func() { m.serveTunnel(conn, from) }) })
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.paths = map[Peer]*path{}
	m.updatePathsLocked()
}

// updatePathsLocked keeps one path to each other server in the list.
func (m *Mux) updatePathsLocked() {
	if m.mu.paths == nil || m.mu.closed {
		return
	}
	for to, p := range m.mu.paths {
		if !slices.ContainsFunc(m.mu.servers, func(s contract.Server) bool { return to == Peer{s.Name, s.Address} }) {
			p.stop()
			delete(m.mu.paths, to)
		}
	}
	for _, s := range m.mu.servers {
		to := Peer{s.Name, s.Address}
		if s.Name == m.node || m.mu.paths[to] != nil {
			continue
		}
		p := &path{mux: m, to: to, heard: time.Now(), checked: time.Now()}
		p.ctx, p.stop = context.WithCancel(m.ctx)
		p.link.Store(p.newLink(Peer{}))
		p.diagnosis.Store(new(diagnosis))
		m.mu.paths[to] = p
		m.wg.Go(p.ping)
		m.wg.Go(p.watch)
	}
}

// connectorFor returns how to open the connections of a route.
func (m *Mux) connectorFor(to Peer, r Route) connectFunc {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.mu.paths[Peer{NodeOf(to.ID), to.Addr}]; p != nil && r.Partition != "" {
		return p.link.Load().connect
	}
	return m.network.Dial
}

// othersThan returns the servers other than this one and the named one.
func (m *Mux) othersThan(node string) (others []Peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.mu.servers {
		if s.Name != m.node && s.Name != node {
			others = append(others, Peer{s.Name, s.Address})
		}
	}
	return others
}

// newLink returns a link for the connections of partitions and for pings.
func (p *path) newLink(via Peer) *link {
	l := p.mux.newLink(p.ctx, p.to, via)
	l.reads = &p.reads
	return l
}

// watch tests the current link, replaces it if it fails, and returns to the direct one.
func (p *path) watch() {
	for retry.Sleep(p.ctx, alignedtick.Until(pathCheckInterval)) {
		l, d, silent := p.link.Load(), p.diagnosis.Load(), p.silent()
		switch since := time.Since(p.checked); {
		case l.direct() && p.rejected.Load():
			p.heard = time.Now()
			p.diagnosis.Store(new(diagnosis))
		case !d.bypassed && d.fault != NoFault:
			if since >= suspectAfter || d.fault == Unreachable && !silent {
				p.diagnose()
			}
		case silent && (since >= suspectAfter || p.checked.Before(p.heard.Add(suspectAfter))), due(p.checked, largeInterval, pathCheckInterval) && !p.check():
			p.diagnose()
		case !l.direct():
			p.restore()
		}
	}
}

// due reports whether a test is to be repeated now, for a caller that asks once per step. It rounds to the nearest step, because
// the last test was recorded a little after its own.
func due(last time.Time, interval, step time.Duration) bool {
	return time.Since(last).Round(step) >= interval
}

// silent reports whether no connection has received data for suspectAfter.
func (p *path) silent() bool {
	if n := p.reads.Load(); n != p.seen {
		p.seen, p.heard = n, time.Now()
	}
	return time.Since(p.heard).Round(tickJitter) >= suspectAfter
}

// check reports whether the current link carries large packets and, if that test is due, accepts a connection.
func (p *path) check() bool {
	p.checked = time.Now()
	l := p.link.Load()
	err := p.repeatProbe(p.probeTimeout())
	if !errors.Is(err, errOverdue) && (p.probe == nil || due(p.dialed, redialInterval, largeInterval)) {
		open := p.openProbe
		if err == nil {
			open = p.dialProbe // large packets have just passed
		}
		var next *probe
		next, _, err = open(p.ctx, l.via, p.probeTimeout())
		if next != nil {
			p.setProbe(next)
		}
	}
	if err != nil && !l.direct() {
		p.setProbe(nil) // only the direct link is diagnosed
	}
	return err == nil
}

// repeatProbe tests the established probe, and discards it if its connection has broken. It returns net.ErrClosed without one.
func (p *path) repeatProbe(timeout time.Duration) error {
	if p.probe == nil {
		return net.ErrClosed
	}
	err := p.probe.repeat(timeout)
	if err != nil && !errors.Is(err, errOverdue) {
		p.setProbe(nil)
	}
	return err
}

func (p *path) setProbe(next *probe) {
	p.probe.close()
	p.probe, p.dialed = next, time.Now()
}

// diagnose chooses a link after the current one has failed a test: the direct one if it works, and otherwise a tunnel.
// While it searches for one, it publishes the fault.
func (p *path) diagnose() {
	ctx, cancel := context.WithCancel(p.ctx)
	var search sync.WaitGroup
	defer search.Wait()
	defer cancel()
	found := make(chan Peer, 1) // from the search; never closed
	search.Go(func() { found <- p.findTunnel(ctx) })
	defer func() { p.checked = time.Now() }()
	for searching := true; searching && p.ctx.Err() == nil; {
		var via Peer
		select {
		case via = <-found:
			searching = false
		case <-time.After(tunnelHeadStart):
		}
		// The direct link is probed last, because the server may have just started or resumed.
		d := p.probeDirect()
		if searching && d.fault == Unreachable && len(found) > 0 {
			via, searching = <-found, false // a server that had resumed would have ended the silence by now
		}
		switch l := p.link.Load(); {
		case p.ctx.Err() != nil:
		case d.cause == nil:
			p.use(Peer{}, d)
			return
		case d.fault != NoFault && via != (Peer{}):
			d.bypassed = true
			p.use(via, d)
		case l.direct():
			p.diagnosis.Store(d)
		case !searching: // the tunnel has failed too
			p.move(Peer{}, d)
		}
	}
}

// use chooses a way that has just passed a probe. Even if that is the current link, its connections are replaced if they are
// silent, because a firewall may have forgotten them, and after a loss of large packets, because TCP may not retransmit those
// for minutes.
func (p *path) use(via Peer, d *diagnosis) {
	if was := p.diagnosis.Load(); via != p.link.Load().via || p.silent() || was.fault == LargePacketLoss && !was.bypassed {
		p.move(via, d)
	}
	p.diagnosis.Store(d)
}

// probeDirect tests the direct link. The result has no cause if the link works.
func (p *path) probeDirect() *diagnosis {
	prompt := func() bool { last := p.pong.Load(); return last.recent() && last.trip <= maxProbeTrip }
	before, pingedBefore := prompt(), p.pingsUs()
	next, stalled, err := p.openProbe(p.ctx, Peer{}, p.probeTimeout())
	if err == nil || errors.Is(err, ErrRejected) { // a rejection has crossed the link too
		p.setProbe(next)
		return new(diagnosis)
	}
	if p.probe == nil && p.link.Load().direct() {
		p.setProbe(next)
	} else {
		next.close()
	}
	previous := p.diagnosis.Load()
	d := &diagnosis{cause: err, fault: previous.fault}
	if !previous.bypassed || p.silent() { // otherwise the pings have used the tunnel
		e := evidence{stalled: stalled, connects: next != nil}
		if !p.silent() {
			overdue := p.probe != nil && p.probe.result != nil
			result := p.repeatProbe(lossFactor * p.probeTimeout())
			e.late = overdue && result == nil
			// The server closes a connection that hangs, which does not refute an earlier result.
			e.lost = errors.Is(result, errOverdue) || result != nil && previous.fault == LargePacketLoss
		}
		e.silent, e.pings = p.silent(), before && prompt()
		d.fault = e.fault()
	}
	d.alive = d.fault != Unreachable || pingedBefore && p.pingsUs()
	return d
}

// pingsUs reports whether the server's own pings arrive.
func (p *path) pingsUs() bool {
	last := p.pinged.Load()
	return last != nil && time.Since(*last) < 2*pingInterval+p.trip
}

// restore returns to the direct link once that has worked for restoreAfter.
func (p *path) restore() {
	next, _, err := p.openProbe(p.ctx, Peer{}, p.probeTimeout())
	next.close()
	switch {
	case err != nil:
		p.directSince = time.Time{}
	case p.directSince.IsZero():
		p.directSince = time.Now()
	case time.Since(p.directSince) >= restoreAfter:
		p.move(Peer{}, new(diagnosis))
	}
}

// move replaces the link and closes the connections of the previous one, unless they work and could not be replaced. Such a
// link is used again once it accepts connections.
func (p *path) move(via Peer, d *diagnosis) {
	next := p.retired
	if via == (Peer{}) && next != nil && !p.silent() {
		p.retired = nil
	} else {
		next = p.newLink(via)
	}
	old := p.link.Swap(next)
	p.diagnosis.Store(d)
	switch {
	case via != Peer{}:
		p.mux.log.Warn("cannot reach a server directly: connecting through another", "server", p.to.ID, "through", via.ID, "because", d.describe(p.mux.node, p.to))
	case !old.direct():
		p.mux.log.Info("connecting to a server directly again", "server", p.to.ID)
	}
	switch {
	case d.fault != NoNewConnections && p.retired != nil:
		p.retired.close()
		p.retired = nil
	case d.fault == NoNewConnections && p.retired == nil && old.direct():
		p.retired = old
	}
	if old != p.retired {
		old.close()
	}
	p.setProbe(nil)
	p.heard, p.directSince = time.Now(), time.Time{}
}
