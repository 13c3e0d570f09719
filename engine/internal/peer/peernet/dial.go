// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// permitFor returns the permit for an outgoing connection.
func (m *Mux) permitFor(r Route) (permit, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.mu.fences[r.Partition]; f != nil && r.Kind.fenced() {
		return f.outgoing()
	}
	return permit{}, nil
}

// Dial connects to another node and performs the handshake for a route. Canceling ctx aborts it, but the deadline of ctx
// limits only connecting and TLS.
func (m *Mux) Dial(ctx context.Context, to Peer, r Route) (net.Conn, error) {
	if fixed, responds := m.atFixedAddress(to); responds && r.Kind.fenced() {
		if conn, err := m.dial(ctx, m.connectorFor(fixed, r), fixed, r); err == nil {
			return conn, nil
		}
	}
	return m.dial(ctx, m.connectorFor(to, r), to, r)
}

// DialAnonymously opens a connection for the API without naming this node's cluster, so that a server of any cluster accepts it.
func (m *Mux) DialAnonymously(ctx context.Context, address string) (net.Conn, error) {
	to, r := Peer{Addr: address}, Route{Kind: KindAPI}
	return m.dialAs(ctx, "", m.connectorFor(to, r), to, r)
}

// A connectFunc opens a connection to the server port at an address.
type connectFunc func(ctx context.Context, address string) (net.Conn, error)

func (m *Mux) dial(ctx context.Context, connect connectFunc, to Peer, r Route) (net.Conn, error) {
	return m.dialAs(ctx, m.ClusterID(), connect, to, r)
}

func (m *Mux) dialAs(ctx context.Context, clusterID string, connect connectFunc, to Peer, r Route) (net.Conn, error) {
	connecting, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	allowed, err := m.permitFor(r)
	if err != nil {
		return nil, err
	}
	conn, err := m.connectWithKey(connecting, connect, to.Addr, r.Kind)
	if err != nil {
		return nil, err
	}
	if m.security != nil {
		if conn, err = m.secure(connecting, conn, NodeOf(to.ID), r.Kind); err != nil {
			if !errors.Is(err, enrollproto.ErrBusy) {
				m.handshakeFailed()
			}
			return nil, fmt.Errorf("TLS with node %s at %s: %w", NodeOf(to.ID), to.Addr, err)
		}
	}
	if err := m.revoker.admitNode(conn, NodeOf(to.ID)); err != nil {
		_ = conn.Close() // nothing was sent
		return nil, err
	}
	introduced := conn
	err = abortOnCancel(ctx, conn, func() error {
		tracked, err := m.introduce(conn, clusterID, to, r, allowed.id)
		introduced = cmp.Or(tracked, conn)
		return err
	})
	if err != nil {
		if !errors.Is(err, ErrRejected) && !errors.Is(err, ErrOtherNode) { // in TLS 1.3, a refused client certificate fails the first read
			m.handshakeFailed()
		}
		m.logKeyRefusal(to.Addr, err)
		_ = introduced.Close() // the handshake's error is returned
		return nil, fmt.Errorf("connecting to %s: %w", to.Addr, err)
	}
	return allowed.track(introduced)
}

// introduce performs the caller's part of the handshake, and returns the connection to use.
func (m *Mux) introduce(conn net.Conn, clusterID string, to Peer, r Route, id lineage.ID) (net.Conn, error) {
	p := preamble{kind: r.Kind, clusterID: clusterID, partition: r.Partition, from: m.node, to: to.ID, lineage: id, demandsProof: m.doubts(conn)}
	node, began := NodeOf(to.ID), m.processes.now()
	p.process = m.ownProcess(r)
	if p.process != nil || r.Kind.forClientNodes() {
		p.release = build.Current
	}
	b, err := p.encode()
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(b); err != nil {
		return nil, err
	}
	response, err := m.readResponse(conn, &p)
	if err != nil {
		return nil, err
	}
	switch n := binary.LittleEndian.Uint16(response[1:]); {
	case response[0] == 0 && n == 0:
	case response[0] == processFollows && n == 0 && p.process != nil:
		conn, err = m.identifyAcceptor(conn, to, r.Partition, began)
		if err != nil {
			return nil, err
		}
	case response[0] == 1:
		text, rest := make([]byte, n), bufio.NewReader(conn)
		if _, err := io.ReadFull(rest, text); err != nil {
			return nil, err
		}
		class, _ := rest.ReadByte() // a refusal that was cut off counts as byExpectedNode
		if refusal(class) == ofReplacedProcess && p.process != nil {
			return nil, m.yield(node)
		}
		if refusal(class) == byOtherNode {
			if detail, _ := rest.ReadByte(); detail == forLackOfKey { // otherwise the connection is closed
				return nil, m.lackOfKey()
			}
		}
		return nil, fmt.Errorf("%w: %s", refusal(class).err(), text)
	default:
		return nil, fmt.Errorf("%w: it responded with %x", errHandshake, response)
	}
	return conn, conn.SetDeadline(time.Time{})
}
