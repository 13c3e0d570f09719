// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// Every server pings every other. If nothing arrives from one for a while, and it responds through a tunnel but not directly,
// all connections of partitions to it move to that tunnel. They move back when the direct link works again. A move closes
// the connections, and their users retry as after any other broken connection. Each server decides only about the connections
// that it dials.
//
// Gossip and client nodes use no tunnels: both have their own ways around a broken link.

const (
	pingInterval = 500 * time.Millisecond
	// pingTimeout is how long a ping connection may be silent before it is replaced.
	pingTimeout = 10 * time.Second
	// pathCheckInterval is the interval between decisions about a path.
	pathCheckInterval = 250 * time.Millisecond
	// suspectAfter is the silence after which tunnels are tried. It allows for two retransmissions of a ping.
	suspectAfter = 1500 * time.Millisecond
	// minProbeTimeout is the least time that the direct link gets to complete a handshake.
	minProbeTimeout = time.Second
	// restoreAfter is how long the direct link must work before connections move back to it.
	restoreAfter = 2 * time.Second
	// unsupportedFor is how long a server that rejects pings is left alone. It may be upgraded meanwhile.
	unsupportedFor = 10 * time.Second
)

// A path chooses the link to one server.
type path struct {
	mux         *Mux
	to          Peer // its ID is the node name
	ctx         context.Context
	stop        context.CancelFunc
	link        atomic.Pointer[link] // written by watch
	unsupported atomic.Bool          // the server rejected the last ping connection
}

// WatchPaths makes a server take part in pings and tunnels, until Close. It is called before Serve.
func (m *Mux) WatchPaths() {
	m.Handle(Route{Kind: KindPing}, m.node, func(conn net.Conn, _ string) { m.wg.Go(func() { m.servePing(conn) }) })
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
		p := &path{mux: m, to: to}
		p.ctx, p.stop = context.WithCancel(m.ctx)
		p.link.Store(m.newLink(p.ctx, to, Peer{}))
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

// Problems reports each server that this one reaches through a tunnel.
func (m *Mux) Problems() (found []*api.Problem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for to, p := range m.mu.paths {
		if l := p.link.Load(); !l.direct() {
			found = append(found, &api.Problem{
				What: fmt.Sprintf("server %s is reachable only through server %s", to.ID, l.via.ID),
				Why:  fmt.Sprintf("direct connections to %s fail", to.Addr),
				Next: fmt.Sprintf("Check the routes and firewall rules between %s and %s, and keep %s running until then", m.node, to.ID, l.via.ID),
			})
		}
	}
	slices.SortFunc(found, func(a, b *api.Problem) int { return strings.Compare(a.What, b.What) })
	return found
}

// servePing echoes bytes until the connection closes.
func (m *Mux) servePing(conn net.Conn) {
	defer func() { _ = conn.Close() }() // the caller reconnects
	defer context.AfterFunc(m.ctx, func() { _ = conn.Close() })()
	for b := make([]byte, 1); conn.SetDeadline(time.Now().Add(pingTimeout)) == nil; {
		if _, err := io.ReadFull(conn, b); err != nil {
			return
		}
		if _, err := conn.Write(b); err != nil {
			return
		}
	}
}

// sleep reports whether d has passed before the path was stopped.
func (p *path) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-p.ctx.Done():
		return false
	}
}

// ping keeps data arriving over the current link, for as long as that works.
func (p *path) ping() {
	for pause := time.Duration(0); p.sleep(pause); {
		conn, err := p.mux.dial(p.ctx, p.link.Load().connect, p.to, Route{Kind: KindPing})
		p.unsupported.Store(errors.Is(err, ErrRejected))
		if pause = pingInterval; p.unsupported.Load() {
			pause = unsupportedFor
		}
		if err == nil {
			p.echo(conn)
			pause = 0
		}
	}
}

// echo pings until the connection fails, and closes it.
func (p *path) echo(conn net.Conn) {
	defer func() { _ = conn.Close() }() // it has failed
	for b := make([]byte, 1); p.sleep(pingInterval) && conn.SetDeadline(time.Now().Add(pingTimeout)) == nil; {
		if _, err := conn.Write(b); err != nil {
			return
		}
		if _, err := io.ReadFull(conn, b); err != nil {
			return
		}
	}
}

// watch replaces a silent link, and returns to the direct one.
func (p *path) watch() {
	var (
		reads        uint64
		heard        = time.Now()
		directSince  time.Time // of the current series of successful direct probes
		probeTimeout = minProbeTimeout
	)
	for p.sleep(pathCheckInterval) {
		l := p.link.Load()
		if n := l.reads.Load(); n != reads || l.direct() && p.unsupported.Load() {
			reads, heard = n, time.Now()
		}
		via := l.via
		switch {
		case time.Since(heard) >= suspectAfter:
			start := time.Now()
			via = p.findTunnel()
			// The direct link is probed last, because the server may have just started or resumed.
			probeTimeout = max(minProbeTimeout, time.Since(start))
			if via != (Peer{}) && p.probe(p.ctx, Peer{}, probeTimeout) == nil {
				via = Peer{}
			}
			if heard = time.Now(); l.reads.Load() != reads {
				continue // the link is slow, not broken
			}
		case l.direct():
		case p.probe(p.ctx, Peer{}, probeTimeout) != nil:
			directSince = time.Time{}
		case directSince.IsZero():
			directSince = time.Now()
		case time.Since(directSince) >= restoreAfter:
			via = Peer{}
		}
		if via != l.via && p.ctx.Err() == nil {
			p.move(via)
			reads, heard, directSince = 0, time.Now(), time.Time{}
		}
	}
}

// move replaces the link and closes the connections of the previous one.
func (p *path) move(via Peer) {
	if via == (Peer{}) {
		p.mux.log.Info("connecting to a server directly again", "server", p.to.ID)
	} else {
		p.mux.log.Warn("cannot reach a server directly: connecting through another", "server", p.to.ID, "through", via.ID)
	}
	p.link.Swap(p.mux.newLink(p.ctx, p.to, via)).close()
}

// findTunnel returns the server through which this path's server responds first, or zero if there is none.
func (p *path) findTunnel() (first Peer) {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	var found sync.Once
	var probes sync.WaitGroup
	for _, via := range p.mux.othersThan(p.to.ID) {
		probes.Go(func() {
			if p.probe(ctx, via, HandshakeTimeout) == nil {
				found.Do(func() { first = via })
				cancel()
			}
		})
	}
	probes.Wait()
	return first
}

// probe returns nil if the server completes a handshake in time, through via or, if that is zero, directly.
func (p *path) probe(ctx context.Context, via Peer, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := p.mux.dial(ctx, p.mux.newLink(ctx, p.to, via).connect, p.to, Route{Kind: KindPing})
	if err != nil {
		return err
	}
	_ = conn.Close() // only the handshake was needed
	return nil
}
