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

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// Without certificates, a node that has a gossip key starts every connection with the handshake of package keyproof, and the
// preamble follows inside it. While a cluster gets its first key, the proof is optional: if the other node has no key, or another
// one, the caller connects again and starts with the preamble.

// A KeyProof states whether the gossip key protects a server port without certificates.
type KeyProof int

// The uses of the gossip key.
const (
	NoProof KeyProof = iota
	// OptionalProof proves the key where both ends have it, and also connects with all other nodes.
	OptionalProof
	RequiredProof
)

// ErrKey is the ErrOtherNode of two nodes that cannot prove a common gossip key.
var ErrKey = fmt.Errorf("%w: no common gossip key was proved", ErrOtherNode)

// These texts name no node, so that a stranger cannot fill the log by varying its name.
var (
	errOtherKey = fmt.Errorf("%w, because the two nodes have different ones, or one has none. If both belong to one cluster, set encrypt on the "+
		"excluded node to the primary key that holdfast keyring -list shows, and restart it. Otherwise correct retry_join", ErrKey)
	errKeyRequired    = fmt.Errorf("%w, because this node has none. Set encrypt to the key of the cluster, or correct retry_join", ErrKey)
	errUnprovenCaller = fmt.Errorf("%w, because the caller has none, or its release is no longer supported. %s", ErrKey, proveRemedy)
	errUnprovenPeer   = fmt.Errorf("%w, because the other node has none, or its release is no longer supported. %s", ErrKey, proveRemedy)
)

const proveRemedy = "Set the cluster's encrypt on that node, or upgrade it. To admit nodes without the key, set encrypt_verify_incoming = false on all others"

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
	if m.proof == NoProof {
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
	case m.proof == OptionalProof:
		return conn, nil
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
		return enrollproto.ErrBusy
	}
	return nil
}

// connectWithKey is connect, followed by the proofs of the key if the node demands them.
func (m *Mux) connectWithKey(ctx context.Context, connect connectFunc, address string, kind Kind) (net.Conn, error) {
	raw, err := connect(ctx, address)
	if err != nil || m.proof == NoProof {
		return raw, err
	}
	conn, err := m.prove(ctx, raw, kind)
	if err == nil {
		return conn, nil
	}
	_ = raw.Close() // the handshake's error is returned
	declined := declinesProof(err) && ctx.Err() == nil
	otherKey := errors.Is(err, keyproof.ErrOtherKey)
	if (declined || otherKey) && m.proof == OptionalProof {
		if otherKey {
			m.logOtherKey(address)
		}
		return connect(ctx, address)
	}
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case notTLS:
		err = errUnprovenPeer
	case otherKey:
		err = errOtherKey
	case enrollproto.IsBusy(err):
		err = enrollproto.ErrBusy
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

// declinesProof reports whether an error of prove may be the response of a node without a key. That is a refusal, or after
// ServeOnly nothing, and either may be lost to the reset that unread bytes cause.
func declinesProof(err error) bool {
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	_, broken := errors.AsType[*net.OpError](err)
	return notTLS || errors.Is(err, io.EOF) || broken && !isTimeout(err) && !enrollproto.IsBusy(err)
}

// AskUnproven repeats an Exchange without the proof of the key, if its error may mean that the other node has declined that
// proof. It reports whether a response has arrived. Anyone may have sent it, so it must grant nothing.
func (m *Mux) AskUnproven(ctx context.Context, failed error, to Peer, r Route, request, response any) bool {
	declined := errors.Is(failed, errUnprovenPeer) || declinesProof(failed)
	if m.proof != RequiredProof || !declined {
		return false
	}
	keyless := NewMux(Options{Node: m.node, Network: m.network, Logger: hclog.NewNullLogger()})
	defer keyless.Close()
	return keyless.Exchange(ctx, to, r, request, response) == nil
}

// lackOfKey explains why another node has refused a connection without a proof.
func (m *Mux) lackOfKey() error {
	if m.proof != NoProof { // the proof was tried first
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
