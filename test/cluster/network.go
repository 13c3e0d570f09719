// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

var errCut = errors.New("the network between the nodes is cut")

// network connects the nodes of a cluster and can be cut between any two of them. All nodes are on 127.0.0.1.
type network struct {
	base       node.Network                       // TCP, or memory in virtual time
	listenHTTP func(string) (net.Listener, error) // nil for TCP
	lastPort   int                                // last port allocated on the in-memory network

	mu    sync.Mutex
	names map[string]string // address → node
	cut   map[[2]string]bool
	conns map[*conn]struct{}
	// hello holds the pairs of nodes between which only hello connections are allowed.
	hello map[[2]string]bool
	// dropResponse holds the nodes that will lose the response to their next forwarded request, along with the connection.
	dropResponse map[string]bool
	sockets      map[string]*socket // by node
}

// hop is the one-way delay of the network in memory.
const hop = 500 * time.Microsecond

func newNetwork(tb testing.TB) *network {
	n := &network{base: node.TCP{}, lastPort: 10000, names: make(map[string]string), cut: make(map[[2]string]bool),
		hello: make(map[[2]string]bool), conns: make(map[*conn]struct{}), dropResponse: make(map[string]bool),
		sockets: make(map[string]*socket)}
	if virtual.Active(tb) {
		n.base = virtual.NewNetwork(hop, map[string]string{"localhost": "127.0.0.1"}).Attach("localhost")
		n.listenHTTP = n.base.Listen
	}
	return n
}

// freePorts returns ports that stay reserved until the test ends.
func (n *network) freePorts(tb testing.TB, count int) []int {
	if !virtual.Active(tb) {
		return freeport.GetN(tb, count)
	}
	ports := make([]int, count)
	for i := range ports {
		n.lastPort++
		ports[i] = n.lastPort
	}
	return ports
}

// pair returns the map key for an unordered pair of nodes.
func pair(a, b string) [2]string {
	if a > b {
		a, b = b, a
	}
	return [2]string{a, b}
}

// set cuts or heals the network between two nodes. Cutting closes their existing connections.
func (n *network) set(a, b string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[pair(a, b)] = cut
	if !cut {
		return
	}
	for c := range n.conns {
		if c.pair == pair(a, b) {
			_ = c.Conn.Close() // both ends observe the close
		}
	}
}

// onlyHello allows only hello connections between two nodes, or lifts that restriction.
func (n *network) onlyHello(a, b string, only bool) {
	n.set(a, b, true) // closes existing connections
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[pair(a, b)], n.hello[pair(a, b)] = false, only
}

// dropNextResponse makes a node lose the response to its next forwarded request.
func (n *network) dropNextResponse(node string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropResponse[node] = true
}

// silenceForwarding discards all further writes to a node's established forwarding connections.
func (n *network) silenceForwarding(node string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.node == node && c.forwards.Load() {
			c.silent.Store(true)
		}
	}
}

// dropPending reports whether the loss requested by dropNextResponse is still pending.
func (n *network) dropPending(node string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dropResponse[node]
}

// view is one node's access to the network. It implements node.Network.
type view struct {
	net  *network
	node string
}

// Listen implements node.Network.
func (v *view) Listen(address string) (net.Listener, error) { return v.net.base.Listen(address) }

// Dial implements node.Network.
func (v *view) Dial(ctx context.Context, address string) (net.Conn, error) {
	v.net.mu.Lock()
	peer := v.net.names[address]
	cut := v.net.cut[pair(v.node, peer)]
	v.net.mu.Unlock()
	if cut {
		return nil, fmt.Errorf("%w: %s to %s", errCut, v.node, peer)
	}
	raw, err := v.net.base.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	v.net.mu.Lock()
	defer v.net.mu.Unlock()
	if v.net.cut[pair(v.node, peer)] {
		_ = raw.Close()
		return nil, errCut
	}
	c := &conn{Conn: raw, net: v.net, node: v.node, pair: pair(v.node, peer)}
	v.net.conns[c] = struct{}{}
	return c, nil
}

// conn is a connection that the network can break.
type conn struct {
	net.Conn
	net  *network
	node string // the dialing node
	pair [2]string
	// first holds the start of the first write. It is a preamble whose sixth byte identifies the kind of connection,
	// such as raft or forwarding. It is set before any read.
	first []byte
	// applying is set if the last frame written was larger than a probe.
	applying         atomic.Bool
	forwards, silent atomic.Bool // see silenceForwarding
}

const (
	kindForward = 2
	kindHello   = 3
	// maxProbeFrame is larger than the frame of a forwarding probe and smaller than the frame of any write.
	maxProbeFrame = 16
)

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.first == nil {
		c.first = bytes.Clone(b[:min(len(b), 6)])
		c.forwards.Store(len(c.first) == 6 && c.first[5] == kindForward)
		c.net.mu.Lock()
		only := c.net.hello[c.pair]
		c.net.mu.Unlock()
		if only && len(c.first) == 6 && c.first[5] != kindHello {
			return 0, errCut
		}
	} else {
		c.applying.Store(len(b) > maxProbeFrame)
	}
	if c.silent.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n == 0 || len(c.first) < 6 || c.first[5] != kindForward || !c.applying.Load() {
		return n, err
	}
	c.net.mu.Lock()
	lose := c.net.dropResponse[c.node]
	delete(c.net.dropResponse, c.node)
	c.net.mu.Unlock()
	if lose {
		_ = c.Conn.Close()
		return 0, errCut
	}
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.net.mu.Lock()
	delete(c.net.conns, c)
	c.net.mu.Unlock()
	return c.Conn.Close()
}
