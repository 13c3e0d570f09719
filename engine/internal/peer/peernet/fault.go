// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A Fault is how the direct link to a server fails.
type Fault int

// The faults.
const (
	NoFault Fault = iota
	// Unreachable means that nothing arrives on the connections that this server dials. The other server may be down.
	Unreachable
	// NoNewConnections means that only established connections work.
	NoNewConnections
	// LargePacketLoss means that only small packets arrive. A connection hangs from its first large packet on.
	LargePacketLoss
)

// evidence is what a path knows after two probes of the direct link have failed.
type evidence struct {
	silent   bool // no connection has received data for suspectAfter
	pings    bool // pings got prompt responses before and after the probe
	stalled  bool // the probe connected, and then timed out
	connects bool // it completed its handshake before that
	// lost means that large packets do not pass on an established connection. late means that they passed, but only after
	// their timeout. A handshake that times out shows neither, because a busy server delays it too.
	lost, late bool
}

// fault returns the fault that explains the evidence. It is NoFault for a link that is only slow.
func (e evidence) fault() Fault {
	switch {
	case e.silent:
		return Unreachable
	case !e.pings:
		return NoFault
	case e.stalled && e.lost:
		return LargePacketLoss
	case e.connects, e.late:
		return NoFault
	}
	return NoNewConnections
}

// A diagnosis is the condition of a path's direct link.
type diagnosis struct {
	fault Fault
	cause error // of the last probe
	// bypassed means that a tunnel replaces the link.
	bypassed bool
	// alive means that the server is known to run, so that the network is at fault.
	alive bool
}

// broken reports whether connections to the server fail even if they are established.
func (d *diagnosis) broken() bool {
	return !d.bypassed && (d.fault == Unreachable || d.fault == LargePacketLoss)
}

// A Link is the condition of the network between this server and another. The zero value is a link without a known fault.
type Link struct {
	// Fault affects the connections that this server dials. It is NoFault if a tunnel bypasses it.
	Fault Fault
	// NoReturn means that the other server has no working path to this one.
	NoReturn bool
	// Connected means that the other server reports working paths to a majority of the voters.
	Connected bool
}

// Sends reports whether established connections to the server carry packets of any size.
func (l Link) Sends() bool { return l.Fault != Unreachable && l.Fault != LargePacketLoss }

// Link returns the condition of the network to a server ID or node name. It does not block.
func (e *Endpoint) Link(id string) (l Link) {
	e.mux.mu.Lock()
	defer e.mux.mu.Unlock()
	p := e.mux.pathLocked(NodeOf(id))
	if p == nil {
		return l
	}
	if d := p.diagnosis.Load(); !d.bypassed {
		l.Fault = d.fault
	}
	if last := p.pong.Load(); last.recent() {
		l.NoReturn, l.Connected = last.report.has(reportNoPath), last.report.has(reportConnected)
	}
	return l
}

func (m *Mux) pathLocked(node string) *path {
	for to, p := range m.mu.paths {
		if to.ID == node {
			return p
		}
	}
	return nil
}

// reportTo records a ping from a server, and returns the response.
func (m *Mux) reportTo(node string) report {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := reportValid
	if p := m.pathLocked(node); p != nil {
		if p.pinged.Store(new(time.Now())); p.diagnosis.Load().broken() {
			r |= reportNoPath
		}
	}
	voters, reached := 0, 0
	for _, s := range m.mu.servers {
		if !s.Voter {
			continue
		}
		voters++
		if p := m.mu.paths[Peer{s.Name, s.Address}]; p == nil || !p.diagnosis.Load().broken() {
			reached++
		}
	}
	if 2*reached > voters {
		r |= reportConnected
	}
	return r
}

// Problems reports each failing link to a server that is known to run.
func (m *Mux) Problems() (found []*api.Problem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for to, p := range m.mu.paths {
		d, via := p.diagnosis.Load(), p.link.Load().via
		switch {
		case via != Peer{}:
			found = append(found, &api.Problem{
				Kind: string(health.PartialPartition),
				What: fmt.Sprintf("server %s is reachable only through server %s", to.ID, via.ID), Why: d.describe(m.node, to),
				Next: fmt.Sprintf("%s, and keep %s running until then", d.remedy(m.node, to), via.ID),
			})
		case d.fault != NoFault && d.alive:
			found = append(found, &api.Problem{
				Kind: string(health.LinkFailed), Failing: d.broken(),
				What: fmt.Sprintf("the link from server %s to server %s fails", m.node, to.ID), Why: d.describe(m.node, to), Next: d.remedy(m.node, to),
			})
		}
	}
	slices.SortFunc(found, func(a, b *api.Problem) int { return strings.Compare(a.What, b.What) })
	return found
}

func (d *diagnosis) describe(from string, to Peer) string {
	switch {
	case d.fault == LargePacketLoss:
		return fmt.Sprintf("large packets between %s and %s are lost, although small ones arrive", from, to.Addr)
	case d.fault == NoNewConnections:
		return fmt.Sprintf("new connections from %s to %s fail, although established ones work: %v", from, to.Addr, d.cause)
	case d.alive:
		return fmt.Sprintf("connections from %s to %s fail, although those in the other direction work", from, to.Addr)
	}
	return fmt.Sprintf("direct connections to %s fail", to.Addr)
}

func (d *diagnosis) remedy(from string, to Peer) string {
	switch d.fault {
	case LargePacketLoss:
		return fmt.Sprintf("Check the MTU of the interfaces and routes between %s and %s", from, to.ID)
	case NoNewConnections:
		return fmt.Sprintf("Check the firewall rules between %s and %s, and their certificates", from, to.ID)
	default:
		return fmt.Sprintf("Check the routes and firewall rules between %s and %s", from, to.ID)
	}
}
