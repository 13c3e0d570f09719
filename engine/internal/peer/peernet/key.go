// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// Without certificates, a node that has a gossip key starts every connection with the handshake of package keyproof, and the
// preamble follows inside it. An older node refuses that handshake. If the keyproof.Guard permits it, the caller then connects
// again and starts with the preamble, as older callers do. The same applies to two nodes with different keys, which older
// releases let replicate.

// ErrKey is the ErrOtherNode of two nodes that cannot prove a common gossip key.
var ErrKey = fmt.Errorf("%w: no common gossip key was proved", ErrOtherNode)

// These texts name no node, so that a stranger cannot fill the log by varying its name.
var (
	errOtherKey = fmt.Errorf("%w, because the two nodes have different ones, or one has none. If both belong to one cluster, set encrypt on the "+
		"excluded node to the primary key that holdfast keyring -list shows, and restart it. Otherwise correct retry_join", ErrKey)
	errKeyRequired    = fmt.Errorf("%w, because this node has none. Set encrypt to the key of the cluster, or correct retry_join", ErrKey)
	errUnprovenCaller = fmt.Errorf("%w, because the caller has none, or runs 0.5.0 or earlier. %s", ErrKey, proveRemedy)
	errUnprovenPeer   = fmt.Errorf("%w, because the other node has none, or runs 0.5.0 or earlier. %s", ErrKey, proveRemedy)
)

const proveRemedy = "Set the cluster's encrypt on that node, and upgrade it. To admit it as it is, set encrypt_verify_incoming = false on all others"

// firstRead is the size of the first read from a caller. The layer below needs to see the whole header of a TLS record.
const firstRead = 512

// A peekedConn returns bytes that were already read before the remaining ones.
type peekedConn struct {
	net.Conn
	peeked bytes.Reader
}

// Read implements net.Conn.
func (c *peekedConn) Read(b []byte) (int, error) {
	if c.peeked.Len() > 0 {
		return c.peeked.Read(b)
	}
	return c.Conn.Read(b)
}

// NetConn returns the underlying connection.
func (c *peekedConn) NetConn() net.Conn { return c.Conn }

// checkKey returns the connection to use if a caller proves the key, or need not. It does not close raw.
func (m *Mux) checkKey(raw net.Conn) (net.Conn, error) {
	if m.guard == nil {
		return raw, nil
	}
	if err := raw.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return nil, err
	}
	first := make([]byte, firstRead)
	n, err := io.ReadAtLeast(raw, first, 1)
	if err != nil {
		return nil, err
	}
	conn := &peekedConn{Conn: raw}
	conn.peeked.Reset(first[:n])
	switch {
	case keyproof.StartsHandshake(first[0]):
		return m.acceptProof(conn)
	case m.guard.Optional:
		return conn, nil
	case m.guard.Excepts():
		return m.except(conn)
	}
	if _, err := readPreamble(conn); err != nil { // unread bytes would reset the connection before the caller has the refusal
		return nil, err
	}
	_, _ = conn.Write(append(encodeRefusal(errUnprovenCaller, byOtherNode), forLackOfKey)) // the refusal is returned
	return nil, errUnprovenCaller
}

func (m *Mux) acceptProof(raw net.Conn) (net.Conn, error) {
	keys, err := m.keys()
	if err != nil {
		return nil, err
	}
	conn, err := m.acceptor.Accept(m.ctx, raw, keys)
	if errors.Is(err, keyproof.ErrOtherKey) {
		return nil, errOtherKey
	}
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// admitProver makes a busy server refuse a handshake, as it does with certificates.
func (m *Mux) admitProver(hello *tls.ClientHelloInfo) error {
	direct := *hello
	direct.Conn, _ = layer[*portlimit.Conn](hello.Conn)
	if !m.admits(m.connecting, &direct) {
		return ErrBusy
	}
	return nil
}

// except returns a connection without a proof that is closed when the exception ends.
func (m *Mux) except(conn net.Conn) (net.Conn, error) {
	tracked, ok := m.unproven.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return tracked, nil
}

// connectWithKey is connect, followed by the proofs of the key if the node demands them.
func (m *Mux) connectWithKey(ctx context.Context, connect connectFunc, address string, kind Kind) (net.Conn, error) {
	raw, err := connect(ctx, address)
	if err != nil || m.guard == nil {
		return raw, err
	}
	conn, err := m.prove(ctx, raw, kind)
	if err == nil {
		return conn, nil
	}
	_ = raw.Close() // the handshake's error is returned
	declined := declinesProof(err) && ctx.Err() == nil
	if declined && m.guard.MayExcept() && m.challengeOlder(ctx, connect, address) == nil {
		m.guard.FoundOlder()
	}
	otherKey := errors.Is(err, keyproof.ErrOtherKey)
	if (declined || otherKey) && (m.guard.Optional || m.guard.Excepts()) {
		if otherKey {
			m.logOtherKey(address)
		}
		return m.connectUnproven(ctx, connect, address)
	}
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case notTLS:
		err = errUnprovenPeer
	case otherKey:
		err = errOtherKey
	case enrollproto.IsBusy(err):
		err = ErrBusy
	}
	m.logKeyRefusal(address, err)
	return nil, fmt.Errorf("connecting to %s: %w", address, err)
}

func (m *Mux) prove(ctx context.Context, raw net.Conn, kind Kind) (conn net.Conn, err error) {
	keys, err := m.keys()
	if err != nil {
		return nil, err
	}
	var hints []string
	if m.isServer() || !kind.forClientNodes() { // it may still be looking for its cluster
		hints = []string{serverHint}
	}
	err = within(ctx, raw, func() error {
		conn, err = keyproof.Call(ctx, raw, keys, hints...)
		return err
	})
	return conn, err
}

// within runs an exchange on a connection, which it closes if ctx is done first.
func within(ctx context.Context, conn net.Conn, exchange func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // the exchange sees the error
	err := exchange()
	if !stop() {
		return ctx.Err()
	}
	return err
}

// declinesProof reports whether an error of prove may be the response of an older node. That is a refusal, or after ServeOnly
// nothing, and either may be lost to the reset that unread bytes cause.
func declinesProof(err error) bool {
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	_, broken := errors.AsType[*net.OpError](err)
	return notTLS || errors.Is(err, io.EOF) || broken && !isTimeout(err) && !enrollproto.IsBusy(err)
}

func (m *Mux) connectUnproven(ctx context.Context, connect connectFunc, address string) (net.Conn, error) {
	conn, err := connect(ctx, address)
	if err != nil || m.guard.Optional {
		return conn, err
	}
	return m.except(conn)
}

// challengeOlder returns nil if a node that takes no proofs at an address has the key. That needs the ID of its cluster, which a
// server tells anyone who asks.
func (m *Mux) challengeOlder(ctx context.Context, connect connectFunc, address string) error {
	keys, err := m.keys()
	if err != nil {
		return err
	}
	var announced struct {
		ClusterID string `json:"cluster_id"`
	}
	announced.ClusterID = m.ClusterID()
	ask := func(kind Kind, exchange func(net.Conn) error) error {
		conn, err := connect(ctx, address)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }() // the response was read
		return within(ctx, conn, func() error {
			if _, err := m.introduce(conn, announced.ClusterID, Peer{Addr: address}, Route{Kind: kind}, lineage.ID{}); err != nil {
				return err
			}
			return exchange(conn)
		})
	}
	challenge := func(conn net.Conn) error { return m.guard.Challenge(conn, keys[0]) }
	if announced.ClusterID != "" && ask(KindGossip, challenge) == nil {
		return nil
	}
	announced.ClusterID = "" // the node's own may be only a guess
	err = ask(KindDiscovery, func(conn net.Conn) error {
		if err := WriteMessage(conn, struct{}{}); err != nil {
			return err
		}
		return ReadMessage(conn, &announced)
	})
	if err != nil {
		return err
	}
	return ask(KindGossip, challenge)
}

// lackOfKey explains why another node has refused a connection without a proof.
func (m *Mux) lackOfKey() error {
	if m.guard != nil { // the proof was tried first
		return errOtherKey
	}
	return errKeyRequired
}

// logOtherKey logs at a bounded rate that a node is used although it has another key.
func (m *Mux) logOtherKey(address string) {
	m.mu.Lock()
	shouldLog := m.shouldLogLocked("other key: " + address)
	m.mu.Unlock()
	if shouldLog {
		m.log.Warn("connecting without a proof to a node that has another gossip key", "address", address, "next", "Set the same encrypt on all nodes")
	}
}

// logKeyRefusal logs an error of a dial at a bounded rate, if it is an ErrKey. Most callers retry silently.
func (m *Mux) logKeyRefusal(address string, err error) {
	if !errors.Is(err, ErrKey) {
		return
	}
	m.mu.Lock()
	shouldLog := m.shouldLogLocked("dial: " + err.Error())
	m.mu.Unlock()
	if shouldLog {
		m.log.Warn("cannot connect to another node", "address", address, "error", err)
	}
}
