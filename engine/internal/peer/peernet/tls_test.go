// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// noCerts is a Security for handshakes that never reach the certificate exchange.
type noCerts struct{}

func (noCerts) Server() *tls.Config                      { return &tls.Config{MinVersion: tls.VersionTLS13} }
func (noCerts) HTTPS() *tls.Config                       { return &tls.Config{MinVersion: tls.VersionTLS13} }
func (noCerts) Node(tls.ConnectionState) (string, error) { return "", errors.New("nothing is proven") }
func (noCerts) Expirations() map[string]time.Time        { return nil }
func (noCerts) Dial(node string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, ServerName: node}
}

// silent is a network whose peer reads but never responds.
type silent struct {
	Network
	other net.Conn
}

func (s *silent) Dial(context.Context, string) (net.Conn, error) {
	conn, other := net.Pipe()
	s.other = other
	go func() { // exits when the pipe is closed
		b := make([]byte, 4096)
		for {
			if _, err := other.Read(b); err != nil {
				return
			}
		}
	}()
	return conn, nil
}

// A peer that stalls during the handshake blocks neither the acceptor nor the dialer for longer than HandshakeTimeout.
// Without the deadline in Mux.handshake and the context timeout in Mux.dial, this test deadlocks.
func TestHandshakeTimeout(t *testing.T) {
	t.Run("accepted", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			raw, peer := net.Pipe()
			defer func() { _ = peer.Close() }()
			m := &Mux{node: "a", log: hclog.NewNullLogger()}
			conn := &securedConn{tls.Server(raw, noCerts{}.Server()), noCerts{}, nil}
			start := time.Now()
			_, _, err := m.handshake(conn)
			if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != HandshakeTimeout {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
			_ = conn.Close()
		})
	})
	t.Run("dialed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			const address = "127.0.0.2:8300"
			net := &silent{}
			m := &Mux{node: "a", network: net, security: noCerts{}}
			start := time.Now()
			_, err := m.Dial(t.Context(), Peer{"b", address}, Route{KindRaft, "default"})
			if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != HandshakeTimeout {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
			_ = net.other.Close()
		})
	})
}
