// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"math/rand/v2"
	"net"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
)

// Serf adds a member only when memberlist reports that a dead or unknown node is alive. A prune erases the member from serf
// alone, even if memberlist holds it alive: the node may have returned before the last copy of the broadcast arrived, or before
// its failure was detected. Memberlist then has no change to report, and the node would be missing for as long as it runs.

// liveNodes passes memberlist's events to serf, and keeps the nodes that memberlist holds alive. Memberlist.Members cannot replace
// it, because it returns nodes that change concurrently, and a repeated join must not overtake a failure.
type liveNodes struct {
	serf memberlist.EventDelegate
	mu   struct {
		sync.Mutex // held during calls of serf, which may wait for listen
		nodes      map[string]memberlist.Node
	}
}

func newLiveNodes(serf memberlist.EventDelegate) *liveNodes {
	l := &liveNodes{serf: serf}
	l.mu.nodes = map[string]memberlist.Node{}
	return l
}

// NotifyJoin implements memberlist.EventDelegate.
func (l *liveNodes) NotifyJoin(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.nodes[n.Name] = *n
	l.serf.NotifyJoin(n)
}

// NotifyUpdate implements memberlist.EventDelegate.
func (l *liveNodes) NotifyUpdate(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.nodes[n.Name] = *n
	l.serf.NotifyUpdate(n)
}

// NotifyLeave implements memberlist.EventDelegate.
func (l *liveNodes) NotifyLeave(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.nodes, n.Name)
	l.serf.NotifyLeave(n)
}

// address returns the address of a node, or nil unless it is alive.
func (l *liveNodes) address(name string) net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, ok := l.mu.nodes[name]
	if !ok {
		return nil
	}
	return &net.UDPAddr{IP: n.Addr, Port: int(n.Port)}
}

// repeatJoin makes a node that is still alive a live member of serf.
func (l *liveNodes) repeatJoin(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.mu.nodes[name]; ok {
		l.serf.NotifyJoin(&n)
		l.serf.NotifyJoin(&n) // serf adds the member as leaving if a copy of the prune arrived in between
	}
}

// readmit restores an erased member once it responds to a ping. It returns when memberlist declares the node dead, so a
// node that was pruned before its failure was detected stays erased.
func (p *Pool) readmit(name string) {
	s := p.serf.Load()
	spread, _ := refreshIntervals(len(p.Members()), p.cfg.Probe) // all members ping the same node
	for p.pause(p.cfg.Probe + rand.N(spread)) {
		address := p.live.address(name)
		if address == nil || slices.ContainsFunc(s.Members(), func(m serf.Member) bool { return m.Name == name }) {
			return
		}
		if _, err := s.Memberlist().Ping(name, address); err == nil {
			p.live.repeatJoin(name)
			return
		}
	}
}
