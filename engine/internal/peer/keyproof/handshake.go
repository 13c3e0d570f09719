// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math"
	"net"
	"slices"
	"sync"
)

// A connection starts with a TLS 1.3 handshake that authenticates nobody. Both ends then export a secret of that session, as
// RFC 9266 does for channel bindings, and exchange proofs of it:
//
//	caller    one proof for each of its keys
//	acceptor  one proof for the first key that both have, or none
//
//	┌───────┬────────────────────────────────────────────┐
//	│ count │ HMAC-SHA256(key, direction ‖ secret), each │
//	│ 1     │ 32                                         │
//	└───────┴────────────────────────────────────────────┘
//
// The secret depends on the random values and the key shares of both ends, so a proof is useless in any other session. A machine
// in between either has two sessions, and then no valid proof for either, or copies bytes that it can neither read nor change.
const (
	protocol    = "holdfast-gossip-key/1"
	exportLabel = "EXPORTER-holdfast-gossip-key"
	secretSize  = 32
)

// ErrOtherKey means that the two ends have no key in common.
var ErrOtherKey = errors.New("the two nodes have different gossip keys")

// A Conn is an encrypted connection whose other end has proved a key.
type Conn struct{ *tls.Conn }

// Close implements net.Conn. It skips the close_notify alert, on which tls.Conn blocks if the peer does not read.
func (c *Conn) Close() error { return c.NetConn().Close() }

// StartsHandshake reports whether the first byte from a caller is that of Call.
func StartsHandshake(first byte) bool {
	const handshakeRecord = 22
	return first == handshakeRecord
}

func newConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, SessionTicketsDisabled: true,
		DynamicRecordSizingDisabled: true, // small records would hide a link that drops large packets
	}
}

// Call performs the caller's part under the deadline of raw, which it does not close after an error. The acceptor sees the
// hints as further application protocols.
func Call(ctx context.Context, raw net.Conn, keys [][]byte, hints ...string) (*Conn, error) {
	cfg := newConfig()
	cfg.NextProtos = append(cfg.NextProtos, hints...)
	cfg.InsecureSkipVerify = true // the proofs authenticate the session
	return establish(ctx, tls.Client(raw, cfg), keys, Prove)
}

// An Acceptor performs the other part of Call. It is safe for concurrent use.
type Acceptor struct {
	config func() (*tls.Config, error)
}

// NewAcceptor returns an Acceptor. admit may refuse a caller before any cryptography.
func NewAcceptor(admit func(*tls.ClientHelloInfo) error) *Acceptor {
	return &Acceptor{sync.OnceValues(func() (*tls.Config, error) {
		certificate, err := newCertificate()
		cfg := newConfig()
		cfg.Certificates = []tls.Certificate{certificate}
		cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return nil, admit(hello) }
		return cfg, err
	})}
}

// newCertificate returns the certificate that TLS requires of an acceptor. No caller checks it.
func newCertificate() (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}

// Accept runs under the deadline of raw, which it does not close after an error.
func (a *Acceptor) Accept(ctx context.Context, raw net.Conn, keys [][]byte) (*Conn, error) {
	cfg, err := a.config()
	if err != nil {
		return nil, err
	}
	return establish(ctx, tls.Server(raw, cfg), keys, Verify)
}

// establish performs the TLS handshake, and then one end's part of the proofs.
func establish(ctx context.Context, conn *tls.Conn, keys [][]byte, part func(*tls.Conn, [][]byte) error) (*Conn, error) {
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	if conn.ConnectionState().NegotiatedProtocol != protocol {
		return nil, errors.New("the other node expects certificates, but this one has none")
	}
	if err := part(conn, keys); err != nil {
		return nil, err
	}
	return &Conn{conn}, nil
}

// Prove is the caller's part of the proofs, in any session of TLS 1.3.
func Prove(conn *tls.Conn, keys [][]byte) error {
	secret, err := secretOf(conn)
	if err != nil {
		return err
	}
	if err := writeProofs(conn, keys, ofCaller, secret); err != nil {
		return err
	}
	_, err = readProofs(conn, keys, ofAcceptor, secret)
	return err
}

// Verify is the acceptor's part. It gives no proof to a caller that has given none.
func Verify(conn *tls.Conn, keys [][]byte) error {
	secret, err := secretOf(conn)
	if err != nil {
		return err
	}
	key, err := readProofs(conn, keys, ofCaller, secret)
	if errors.Is(err, ErrOtherKey) {
		_ = writeProofs(conn, nil, ofAcceptor, secret) // the refusal is returned
	}
	if err != nil {
		return err
	}
	return writeProofs(conn, [][]byte{key}, ofAcceptor, secret)
}

func secretOf(conn *tls.Conn) ([]byte, error) {
	state := conn.ConnectionState()
	return state.ExportKeyingMaterial(exportLabel, nil, secretSize)
}

func writeProofs(w io.Writer, keys [][]byte, d Direction, secret []byte) error {
	keys = keys[:min(len(keys), math.MaxUint8)] // the primary key is the first
	message := []byte{byte(len(keys))}
	for _, key := range keys {
		message = append(message, Sum(key, d, secret)...)
	}
	_, err := w.Write(message)
	return err
}

// readProofs reads exactly one message, and returns the first of the keys that it proves, or else ErrOtherKey.
func readProofs(r io.Reader, keys [][]byte, d Direction, secret []byte) ([]byte, error) {
	var count [1]byte
	if _, err := io.ReadFull(r, count[:]); err != nil {
		return nil, err
	}
	proofs := make([]byte, int(count[0])*proofSize)
	if _, err := io.ReadFull(r, proofs); err != nil {
		return nil, err
	}
	for _, key := range keys {
		want := Sum(key, d, secret)
		for proof := range slices.Chunk(proofs, proofSize) {
			if hmac.Equal(proof, want) {
				return key, nil
			}
		}
	}
	return nil, ErrOtherKey
}
