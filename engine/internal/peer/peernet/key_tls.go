// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
)

// With TLS, either end may find that the other's certificate does not show it to be a node. Both then prove the gossip key within
// that session, between the preamble and its response:
//
//	caller    sets demandsProof in the preamble's kind, if it has such doubts
//	acceptor  the response 3 with a length of 0, if either end has
//	both      the proofs of package keyproof
const (
	demandsProof = 0x80
	proofFollows = 3
)

// proverHint is offered as an application protocol, and never negotiated. With KeyBacksRoles, the previous release demands the key
// only of callers that offer it. Remove it after the next release.
const proverHint = "holdfast-proves-key"

// Lenient is a Security that may accept certificates which are not meant for nodes, or nodes without one of the CA.
type Lenient interface {
	// NamesRole reports whether the other end of a connection has the certificate of a server or a client node.
	NamesRole(state tls.ConnectionState) bool
}

// doubts reports whether the other end of a connection with certificates must also prove the gossip key.
func (m *Mux) doubts(conn net.Conn) bool {
	c, secured := conn.(*securedConn)
	lenient, ok := m.security.(Lenient)
	return secured && ok && m.keyBacksTLS && !lenient.NamesRole(c.ConnectionState())
}

// verifyDoubted is the acceptor's part.
func (m *Mux) verifyDoubted(conn net.Conn, p *preamble) error {
	if !m.keyBacksRoles && !p.demandsProof && !m.doubts(conn) {
		return nil
	}
	if _, err := conn.Write([]byte{proofFollows, 0, 0}); err != nil {
		return err
	}
	return m.exchangeProofs(conn, keyproof.Verify)
}

// readResponse returns the start of the response to a preamble, after the caller's part.
func (m *Mux) readResponse(conn net.Conn, p *preamble) (response [3]byte, err error) {
	_, err = io.ReadFull(conn, response[:])
	switch {
	case err != nil:
		return response, err
	case response != [3]byte{proofFollows} && p.demandsProof:
		return response, errUnprovenPeer
	case response != [3]byte{proofFollows}:
		return response, nil
	}
	if err := m.exchangeProofs(conn, keyproof.Prove); err != nil {
		return response, err
	}
	_, err = io.ReadFull(conn, response[:])
	return response, err
}

func (m *Mux) exchangeProofs(conn net.Conn, part func(*tls.Conn, [][]byte) error) error {
	c, ok := conn.(*securedConn)
	if !ok {
		return fmt.Errorf("%w: it demands a proof outside of TLS", errHandshake)
	}
	var keys [][]byte
	var err error
	if m.keys != nil {
		keys, err = m.keys()
	}
	if err == nil {
		err = part(c.Conn, keys)
	}
	switch {
	case !errors.Is(err, keyproof.ErrOtherKey):
		return err
	case len(keys) == 0:
		return errKeyRequired
	}
	return errOtherKey
}
