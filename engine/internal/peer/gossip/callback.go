// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// A node behind a firewall can join, because it opens that connection. It then receives no probe, is declared failed, and refutes
// that at its next exchange, again and again. To the others it looks like a node that keeps crashing. A node that is not contacted
// therefore asks a server to call it back, which gives both of them the evidence.
//
//	request   'c', the length of the node's address (2 bytes, little-endian), the address
//	response  calledBack or notCalledBack
//
// A server that cannot tell closes the connection.

const (
	calledBack    = 'y'
	notCalledBack = 'n'

	// callbackProbes is the time between two checks, in probe intervals. A member receives a packet in each interval.
	callbackProbes = 10
	// callbackTime is how long a server tries to connect.
	callbackTime = 2 * dialTime
	// evidenceChecks is how many checks the result of a failed callback outlasts.
	evidenceChecks = 3
	// callbackServers is how many servers a node tries in one check.
	callbackServers = 3
)

// OpenPort returns the remedy for a node that others cannot reach at a port.
func OpenPort(port string) string {
	return fmt.Sprintf("Open port %s of the node to all other nodes, for TCP and preferably UDP, or correct its advertise_addr", port)
}

// failedCallbacks has the nodes that a server could not call back recently. It is safe for concurrent use.
type failedCallbacks struct {
	mu    sync.Mutex
	nodes map[string]failedCallback // by name
}

type failedCallback struct {
	address string
	expires time.Time
}

// recordCallback records the result of a callback to this node or from it, and logs a change.
func (p *Pool) recordCallback(node Seed, reached bool) {
	f := &p.failedCallbacks
	f.mu.Lock()
	_, failedBefore := f.nodes[node.Name]
	delete(f.nodes, node.Name)
	if !reached {
		f.nodes[node.Name] = failedCallback{node.Address, time.Now().Add(evidenceChecks * (callbackProbes*p.cfg.Probe + callbackTime))}
	}
	f.mu.Unlock()
	_, port, _ := net.SplitHostPort(node.Address) // gossip has accepted it
	switch {
	case reached && failedBefore:
		p.log.Info("a node accepts connections again", "node", node.Name, "address", node.Address)
	case reached || failedBefore:
	case node.Name == p.cfg.Node:
		p.log.Warn("other nodes cannot connect to this node, and take it for failed", "address", node.Address, "next", OpenPort(port))
	default:
		p.log.Warn("cannot connect to a node that is running", "node", node.Name, "address", node.Address, "next", OpenPort(port))
	}
}

// Unreachable returns the nodes that connect to a server which cannot connect to them, sorted by name. Only that server and the
// node itself know of it.
func (p *Pool) Unreachable() (all []Seed) {
	f := &p.failedCallbacks
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, c := range f.nodes {
		if time.Now().After(c.expires) {
			delete(f.nodes, name)
			continue
		}
		all = append(all, Seed{name, c.address})
	}
	slices.SortFunc(all, func(a, b Seed) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// checkReachability requests a callback whenever the node has reason to doubt that others reach it, until Close. Packets alone
// prove little, because a stateful firewall admits those of earlier connections. The node must also have accepted a connection
// since it was last suspected.
func (p *Pool) checkReachability() {
	t := p.transport.Load()
	var server Seed // the last one that responded, which has the evidence
	for p.pause(callbackProbes*p.cfg.Probe) && !p.left.Load() {
		contacted := t.delivered.Swap(false) && t.accepted.Load()
		suspected := slices.ContainsFunc(p.Unreachable(), func(s Seed) bool { return s.Name == p.cfg.Node })
		if contacted && !suspected {
			continue
		}
		self := Seed{p.cfg.Node, p.serf.Load().Memberlist().LocalNode().Address()}
		for _, s := range p.serversToAsk(server) {
			reached, err := requestCallback(t, s, self.Address)
			if err != nil {
				p.log.Debug("a server did not respond to the request for a callback", "server", s, "error", err)
				continue
			}
			server = s
			p.recordCallback(self, reached)
			break
		}
	}
}

// serversToAsk returns some servers, starting with preferred. They include failed ones, because a node that receives no
// responses takes all others for failed.
func (p *Pool) serversToAsk(preferred Seed) (all []Seed) {
	for _, m := range p.Members() {
		if m.Tags["role"] == "consul" && m.Name != p.cfg.Node && m.Status != Left && !m.Unconfirmed {
			all = append(all, Seed{m.Name, m.Address})
		}
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if i := slices.Index(all, preferred); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
	return all[:min(len(all), callbackServers)]
}

// requestCallback reports whether a server can connect to this node at an address.
func requestCallback(t *transport, server Seed, address string) (reached bool, err error) {
	conn, err := t.open(memberlist.Address{Name: server.Name, Addr: server.Address}, forCallback, dialTime)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close() }() // the response was read
	if err := conn.SetDeadline(time.Now().Add(2 * callbackTime)); err != nil {
		return false, err
	}
	request := append(binary.LittleEndian.AppendUint16(nil, uint16(len(address))), address...)
	if _, err := conn.Write(request); err != nil {
		return false, err
	}
	var response [1]byte
	if _, err := io.ReadFull(conn, response[:]); err != nil {
		return false, err
	}
	return response[0] == calledBack, nil
}

// serveCallback responds to requestCallback. It dials only the address that gossip has for the caller.
func (p *Pool) serveCallback(conn net.Conn, from string) {
	if p.cfg.Tags["role"] != "consul" || conn.SetDeadline(time.Now().Add(2*callbackTime)) != nil {
		return
	}
	address, err := readPacket(conn)
	if err != nil {
		return
	}
	node := Seed{from, string(address)}
	claimed := slices.ContainsFunc(p.serf.Load().Members(), func(m serf.Member) bool {
		return m.Name == from && (&memberlist.Node{Addr: m.Addr, Port: m.Port}).Address() == node.Address
	})
	if !claimed {
		return
	}
	back, err := p.transport.Load().connect(memberlist.Address{Name: from, Addr: node.Address}, forNothing, callbackTime)
	response := byte(notCalledBack)
	switch {
	case err == nil:
		_ = back.Close() // it only had to open
		response = calledBack
	case !portBlocked(err):
		return
	}
	p.recordCallback(node, err == nil)
	_, _ = conn.Write([]byte{response}) // the node asks again
}

// portBlocked reports whether an error of Dial means that the network admits no TCP connection. A handshake that fails or times
// out has passed the port, and a lack of resources on this machine proves nothing.
func portBlocked(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || op.Op != "dial" {
		return false
	}
	rejections := []error{sockerr.Refused, sockerr.HostUnreachable, sockerr.NetUnreachable, sockerr.HostDown, sockerr.Forbidden}
	return op.Timeout() || slices.ContainsFunc(rejections, func(r error) bool { return errors.Is(op, r) })
}
