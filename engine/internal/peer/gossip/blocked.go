// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import "time"

// maxWithoutUDP is the size of the largest pool whose probes, at one per second, keep its connections open.
const maxWithoutUDP = int(idleTime / time.Second)

// UDPBlocked reports whether most probes need a handshake because datagrams do not arrive. Members without a UDP socket, which
// offer no datagrams, are no evidence of that.
func (p *Pool) UDPBlocked() bool {
	t := p.transport.Load()
	if t == nil || t.udp == nil {
		return false
	}
	var alive, blocked int
	for _, m := range p.Members() {
		if m.Status != Alive {
			continue
		}
		alive++
		if t.udp.blocked(m.Name) {
			blocked++
		}
	}
	return alive > maxWithoutUDP && blocked > alive/2
}

// blocked reports whether the test of a node's last grant has failed.
func (d *datagrams) blocked(node string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.mu.byPeer[direction{node, true}]
	return c != nil && c.timeout == 0 && time.Since(c.opened) > dialTime
}
