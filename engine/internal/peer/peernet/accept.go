// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// accept performs the handshake and passes the connection to its handler.
func (m *Mux) accept(conn net.Conn) {
	m.mu.Lock()
	if m.mu.closed {
		m.mu.Unlock()
		_ = conn.Close()
		return
	}
	m.mu.conns[conn] = struct{}{}
	m.mu.Unlock()

	m.awaitServe()
	slotOf(conn).ChargeReads()
	var fn func(net.Conn, string)
	var from string
	checked, err := m.checkKey(conn)
	if err == nil {
		fn, from, err = m.handshake(checked)
	}

	m.mu.Lock()
	delete(m.mu.conns, conn)
	closed := m.mu.closed
	shouldLog := err != nil && !errors.Is(err, io.EOF) && !closed && m.shouldLogLocked(reasonOf(err))
	m.mu.Unlock()
	if err != nil || closed {
		if shouldLog {
			m.log.Warn("a connection was refused", "from", conn.RemoteAddr(), "error", err)
		}
		_ = cmp.Or(checked, conn).Close()
		return
	}
	fn(checked, from)
}

func (m *Mux) handshake(conn net.Conn) (fn func(net.Conn, string), from string, err error) {
	if err := conn.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return nil, "", err
	}
	if m.enrolls(conn) {
		(*m.enrollment.Load()).Serve(m.ctx, conn)
		return nil, "", io.EOF // nothing follows
	}
	p, err := readPreamble(conn)
	countRefusedTLS(conn, err)
	if m.only != 0 && p.kind != m.only {
		return nil, "", io.EOF
	}
	if err == nil {
		err = m.verifyDoubted(conn, &p)
	}
	if err == nil {
		err = m.authenticate(conn, &p)
	}
	if err == nil {
		err = p.checkRelease()
	}
	if err == nil {
		err = m.awaitAPI(conn, &p)
	}
	if err == nil {
		fn, err = m.admit(&p)
	} else if !errors.Is(err, errHandshake) && !errors.Is(err, ErrImpostor) {
		return nil, "", err
	}
	if errors.Is(err, errPaused) { // the pause began during the handshake
		return nil, "", io.EOF
	}
	if err == nil {
		err = m.screenCaller(&p)
	}
	switch own := m.ownProcess(Route{p.kind, p.partition}); {
	case err != nil:
		_, _ = conn.Write(encodeRefusal(err, m.refusalOf(&p, err))) // the refusal is returned
	case p.process != nil && own != nil:
		fn, err = m.identifyCaller(conn, &p, own, fn)
	default:
		_, err = conn.Write([]byte{0, 0, 0})
	}
	if err != nil {
		return nil, "", err
	}
	m.recordCaller(conn, &p)
	m.countAccepted(&p)
	return m.charged(&p, fn), p.from, conn.SetDeadline(time.Time{})
}

// countAccepted counts a connection whose handshake has succeeded.
func (m *Mux) countAccepted(p *preamble) {
	m.mu.Lock()
	listed := m.mu.nodes[p.from]
	m.mu.Unlock()
	telemetry.Process().Counter("peer.accepted", telemetry.Label{Name: "use", Value: useOf(p.kind, listed)}).Add(1)
}

// useOf returns the label under which a connection is counted. listed means that the caller is in the list of servers.
func useOf(k Kind, listed bool) string {
	switch {
	case listed || !k.forClientNodes():
		return "server"
	case k == KindGossip:
		return "gossip"
	}
	return "relay"
}

// AcceptUnlistedHellos lets a node with a server's certificate send a hello although it is not in the list of servers. The handler
// must check Endpoint.Trusts.
func (m *Mux) AcceptUnlistedHellos() { m.unlistedHellos.Store(true) }

// authenticate checks that the caller is the node in its certificate, and a server if the kind requires one. Without TLS it
// accepts every caller.
func (m *Mux) authenticate(conn net.Conn, p *preamble) error {
	c, ok := conn.(authenticated)
	if !ok {
		return nil
	}
	name, err := c.Node()
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrImpostor, err)
	case name != "" && name != p.from:
		return fmt.Errorf("%w: the certificate belongs to node %q, but the caller identifies itself as %q", ErrImpostor, name, p.from)
	}
	server := c.MayServe()
	m.mu.Lock()
	listed := m.mu.nodes[p.from]
	m.mu.Unlock()
	switch {
	case !server && (!p.kind.forClientNodes() || listed && name == ""): // a shared certificate cannot use a server's name
		return fmt.Errorf("%w: node %q: %w", ErrImpostor, p.from, errClientNode)
	case !listed && !p.kind.open() && (p.kind != KindHello || !m.unlistedHellos.Load()):
		m.mu.Lock()
		m.noteStrangerLocked(p)
		m.mu.Unlock()
		return fmt.Errorf("%w: node %q is not in the list of servers of node %q", ErrImpostor, p.from, m.node)
	}
	if err := m.revoker.admitNode(conn, p.from); err != nil { // the refused node logs this text
		return fmt.Errorf("%w: %w. Withdraw the revocation with holdfast tls revoke -undo, or give the node a new key and a name that is not revoked", ErrImpostor, err)
	}
	return nil
}

func (m *Mux) admit(p *preamble) (func(net.Conn, string), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.paused != nil {
		return nil, errPaused
	}
	if m.foreignLocked(p) {
		m.noteStrangerLocked(p)
		return nil, fmt.Errorf("node %s belongs to the cluster with id %q, but the caller %q belongs to %q", m.node, m.mu.clusterID, p.from, p.clusterID)
	}
	h, ok := m.mu.routes[Route{p.kind, p.partition}]
	switch {
	case !ok && p.kind == KindAPI:
		return nil, fmt.Errorf("node %s does not serve client nodes: it is starting or stopping, or is not a server", m.node)
	case !ok:
		return nil, fmt.Errorf("node %s has no partition %q (connection kind %d)", m.node, p.partition, p.kind)
	case p.to != h.id && (p.to != "" || !p.kind.open()):
		m.noteStrangerLocked(p)
		return nil, fmt.Errorf("this is server %q, but the caller %q expects %q: an address is wrong, or this node's previous store is missing", h.id, p.from, p.to)
	}
	f := m.mu.fences[p.partition]
	if f == nil || !p.kind.fenced() {
		return h.serve, nil
	}
	allowed, err := f.incoming(p.lineage)
	if err != nil {
		m.noteStrangerLocked(p)
	}
	return func(conn net.Conn, from string) {
		if conn, err := allowed.track(conn); err == nil {
			h.serve(conn, from)
		}
	}, err
}

// foreignLocked reports whether a caller belongs to another cluster. A server that has none yet may be invited by any.
// Any server may ask who is at an address, as it could without naming its cluster.
func (m *Mux) foreignLocked(p *preamble) bool {
	switch {
	case p.clusterID == "" && p.kind.anonymous(), p.kind == KindDiscovery && (m.mu.clusterID == "" || p.to == ""):
		return false
	}
	return p.clusterID != m.mu.clusterID
}

// refusalOf classifies the refusal of a preamble.
func (m *Mux) refusalOf(p *preamble, cause error) refusal {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, discovers := m.mu.routes[Route{Kind: KindDiscovery}]
	switch {
	case errors.Is(cause, errReplacedProcess):
		return ofReplacedProcess
	case p.from == "": // the preamble was not understood
		return byExpectedNode
	case m.mu.clusterID == "" && discovers:
		return byServerWithoutCluster
	case m.foreignLocked(p), p.to != "" && NodeOf(p.to) != m.node:
		return byOtherNode
	}
	return byExpectedNode
}
